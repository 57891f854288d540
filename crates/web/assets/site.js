// Where the page is served. Behind a proxy, every path of this site begins with a prefix.

const prefix = document.body.dataset.prefix ?? "";

/**
 * Adds the prefix to a path of this site, and returns any other link unchanged. Elements call it for their `href`.
 * @param {string} link
 */
export const sited = (link) => (link.startsWith("/") ? prefix + link : link);

const LEAVING_MS = 5000;

/**
 * Opens another page. The promise keeps the control that waits for it busy, unless the page stays after all.
 * @param {string} path
 */
export function go(path) {
  location.assign(sited(path));
  return new Promise((stayed) => { setTimeout(stayed, LEAVING_MS); });
}

/** Returns the path of this page without the prefix. */
export const ownPath = () => (`${location.pathname}/`.startsWith(`${prefix}/`) ? location.pathname.slice(prefix.length) || "/" : location.pathname);
