// The ranking of search results. Matching headings come first, and pages that are not for users come last.
var Scorer = {
  title: 15,
  partialTitle: 7,
  term: 5,
  partialTerm: 2,
  score: ([page, _title, anchor, _description, score]) => {
    const isForUsers = /^(README|docs\/(guides|reference)\/)/.test(page);
    return (anchor ? score + 15 : score) * (isForUsers ? 1 : 0.5);
  },
};
