// The open view: #/CACHE/VIEW, #/CACHE/why/KEY or #/CACHE/why64/KEY.

const VIEWS = ['disks', 'caches', 'forecast', 'history', 'advice', 'evictions', 'engine', 'health', 'store'];
/** Other names of views, which bookmarks may have. */
const ALIASES = new Map([['horizon', 'forecast'], ['right', 'advice'], ['owed', 'evictions']]);

/** The cache and the view are null until the caches are known, if the address does not name them. */
export const route = { cache: null, view: null, entry: null };
export const link = (cache, view) => `#/${encodeURIComponent(cache)}/${view}`;

export function whyLink(entry, cache) {
  return link(cache, entry.key === undefined ? `why64/${entry.key64}` : `why/${encodeURIComponent(entry.key)}`);
}

export function readRoute() {
  let parts;
  try {
    parts = location.hash.split('/').map(decodeURIComponent);
  } catch {
    parts = [];
  }
  const [, cache, view, key] = parts;
  route.cache = cache || null;
  route.entry = view === 'why' ? { key } : view === 'why64' ? { key64: key } : null;
  route.view = route.entry ? 'why' : VIEWS.includes(view) ? view : ALIASES.get(view) ?? (cache ? 'forecast' : null);
}
