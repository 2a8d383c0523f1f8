/** Back and Forward return to the place that was left. The browser would try that before the page has its data. */

/** Browsers keep fewer history entries. */
const OFFSETS_MAX = 100
const RESTORE_MS = 30_000
const INPUT_EVENTS = ['wheel', 'touchstart', 'keydown', 'pointerdown']

history.scrollRestoration = 'manual'
// Only the browser knows the place after a reload.
addEventListener('pagehide', () => {
  history.scrollRestoration = 'auto'
})
addEventListener('pageshow', () => {
  history.scrollRestoration = 'manual'
})

/** By the position of the history entry. */
const offsets = new Map<number, number>()
let restoring: AbortController | undefined

/** Call it while the entry's page is still on screen. */
export function rememberScroll(position: number): void {
  // A page that has not reached its place yet keeps that.
  if (restoring === undefined || restoring.signal.aborted) offsets.set(position, scrollY)
  offsets.delete(position - OFFSETS_MAX)
  restoring?.abort()
}

/** Scrolls again whenever the page's height changes, until the user takes over. */
export function restoreScroll(position: number): void {
  const offset = offsets.get(position) ?? 0
  const own = new AbortController()
  restoring = own
  const page = new ResizeObserver(() => scrollTo(0, offset))
  page.observe(document.body)
  const stop = () => own.abort()
  const timer = setTimeout(stop, RESTORE_MS)
  for (const name of INPUT_EVENTS) addEventListener(name, stop, { signal: own.signal, passive: true, capture: true })
  own.signal.onabort = () => {
    page.disconnect()
    clearTimeout(timer)
  }
}
