// The half of the login that is no cookie. Browsers send a cookie to all ports of a host, but keep a storage for each
// port. The cookie is sent only below a path with the session's key, which no server on another port can learn.

const STORED_AS = "session-key";

// Keep the key that the answer to a sign-in link carries.
export function rememberSession(answer) {
  const key = answer.querySelector('meta[name="session-key"]')?.content;
  if (key) localStorage.setItem(STORED_AS, key);
}

// Return the address of anything below `/api/v1`. The key is read each time, because another tab may have signed in.
export function apiUrl(path) {
  const key = localStorage.getItem(STORED_AS);
  return `${key ? `/session/${key}` : ""}/api/v1${path}`;
}

// The reverse of `apiUrl`.
export const apiPath = (url) => url.replace(/^.*?\/api\/v1/, "");
