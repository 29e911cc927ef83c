// Compute the positions in the network map, for one computer or a hundred. These functions are pure.

const SIZES = [ // up to so many computers: the width and height of one, the radius of its circle, letters in a name
  { most: 30, cell: 112, row: 98, radius: 23, letters: 15, pad: 12, gap: 26 },
  { most: Infinity, cell: 60, row: 56, radius: 13, letters: 9, pad: 4, gap: 12 },
];
const LABEL = 24; // the line below a house, with its name

// Put nodes into houses by zone, this computer's first; who named no zone lives in a house of their own.
export function housesOf(nodes, here) {
  const houses = new Map();
  for (const node of nodes) {
    const key = node.zone ? `zone ${node.zone}` : `owner ${node.owner}`;
    if (!houses.has(key)) houses.set(key, { key, name: node.zone, nodes: [] });
    houses.get(key).nodes.push(node);
  }
  const isHere = (house) => house.nodes.some((node) => node.node === here);
  const title = (house) => house.name || house.nodes[0].name;
  return [...houses.values()].sort((one, other) => isHere(other) - isHere(one) || title(one).localeCompare(title(other)));
}

// Return the size of the picture, and for each house its place, with the places of its nodes. The first house, this
// computer's, comes to stand in the middle, and the rows are about equally long.
export function layOut(houses, width) {
  const number = houses.reduce((sum, house) => sum + house.nodes.length, 0);
  const size = SIZES.find((one) => number <= one.most);
  const { gap } = size;
  const boxes = houses.map((house) => boxOf(house, size, width));
  const around = boxes.slice(1);
  const order = [...around.slice(0, around.length >> 1), ...boxes.slice(0, 1), ...around.slice(around.length >> 1)];
  const total = order.reduce((sum, box) => sum + box.width + gap, 0);
  const rows = [[]];
  const wanted = total / Math.ceil(total / Math.max(width, 1));
  let used = 0;
  for (const box of order) {
    const row = rows.at(-1);
    if (row.length && (used + box.width > width || used + box.width / 2 > wanted)) {
      rows.push([box]);
      used = box.width + gap;
    } else {
      row.push(box);
      used += box.width + gap;
    }
  }
  let y = 0;
  for (const row of rows) {
    const own = row.indexOf(boxes[0]);
    if (own >= 0) row.splice(row.length >> 1, 0, ...row.splice(own, 1));
    const high = Math.max(...row.map((box) => box.height));
    const long = row.reduce((sum, box) => sum + box.width + gap, -gap);
    let x = Math.max(0, (width - long) / 2);
    for (const box of row) {
      Object.assign(box, { x, y: y + high - box.height });
      for (const place of box.places) Object.assign(place, { x: place.x + box.x, y: place.y + box.y });
      x += box.width + gap;
    }
    y += high + (row.some((box) => box.house.name) ? LABEL : 0) + gap / 2;
  }
  return { width, height: Math.max(y - gap / 2, 1), size, boxes };
}

function boxOf(house, size, width) {
  const fitting = Math.max(1, Math.floor((width - 2 * size.pad) / size.cell));
  const columns = Math.min(house.nodes.length, fitting, Math.max(1, Math.ceil(Math.sqrt(house.nodes.length * 2))));
  const rows = Math.ceil(house.nodes.length / columns);
  const wide = columns * size.cell + 2 * size.pad;
  const roof = Math.min(54, wide * 0.28);
  const places = house.nodes.map((node, index) => {
    const inRow = Math.min(columns, house.nodes.length - Math.floor(index / columns) * columns);
    return {
      node,
      x: wide / 2 + ((index % columns) - (inRow - 1) / 2) * size.cell,
      y: roof + size.pad / 2 + size.radius + 4 + Math.floor(index / columns) * size.row,
    };
  });
  return { house, width: wide, roof, height: roof + rows * size.row + size.pad / 2, places };
}
