// The open view: #/CACHE/VIEW, #/CACHE/why/KEY, #/CACHE/why64/KEY or #confirm=ID.

const VIEWS = ['disks', 'caches', 'forecast', 'history', 'advice', 'evictions', 'engine', 'health', 'store'];

/** The cache and the view are null until the caches are known, if the address does not name them. */
export const route = { cache: null, view: null, entry: null, confirmation: null };
export const link = (cache, view) => `#/${encodeURIComponent(cache ?? '')}/${view}`;
export const confirmationLink = (id) => `#confirm=${encodeURIComponent(id)}`;

export function whyLink(entry, cache) {
  return link(cache, entry.key === undefined ? `why64/${entry.key64}` : `why/${encodeURIComponent(entry.key)}`);
}

/** A script may put an ID into a link without encoding it. */
function linkedConfirmation() {
  const id = /^#confirm=(.+)/.exec(location.hash)?.[1];
  try {
    return id ? decodeURIComponent(id) : null;
  } catch {
    return id;
  }
}

export function readRoute() {
  route.confirmation = linkedConfirmation();
  if (route.confirmation !== null) {
    Object.assign(route, { view: 'engine', entry: null });
    return;
  }
  let parts;
  try {
    parts = location.hash.split('/').map(decodeURIComponent);
  } catch {
    parts = [];
  }
  const [, cache, view, key] = parts;
  route.cache = cache || null;
  route.entry = view === 'why' ? { key } : view === 'why64' ? { key64: key } : null;
  route.view = route.entry ? 'why' : VIEWS.includes(view) ? view : cache ? 'forecast' : null;
}
