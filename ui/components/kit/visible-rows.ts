/** Virtual scrolling: which rows of a long list are near the viewport. The page scrolls, not the list. */
import { useLayoutEffect, useState } from 'preact/hooks'

/** Extra rows above and below the viewport, so that fast scrolling shows no gap. */
const SPARE_ROWS = 6
/** Shorter lists are rendered whole, so that the browser's own search finds every row. */
const WHOLE_ROWS_MAX = 100

/** @param list the element that holds the rows, each `heightPx` high */
export function useVisibleRows(
  list: { readonly current: HTMLElement | null },
  count: number,
  heightPx: number,
): { from: number; to: number } {
  const [range, setRange] = useState({ from: 0, to: 40 })
  const isWhole = count <= WHOLE_ROWS_MAX
  useLayoutEffect(() => {
    if (isWhole) return
    const update = () => {
      const top = list.current?.getBoundingClientRect().top ?? 0
      const from = Math.max(0, Math.floor(-top / heightPx) - SPARE_ROWS)
      const to = Math.max(0, Math.ceil((innerHeight - top) / heightPx)) + SPARE_ROWS
      setRange((before) => (before.from === from && before.to === to ? before : { from, to }))
    }
    update()
    addEventListener('scroll', update, { passive: true })
    addEventListener('resize', update)
    // Content above the list may load later and move it.
    const page = new ResizeObserver(update)
    page.observe(document.body)
    return () => {
      removeEventListener('scroll', update)
      removeEventListener('resize', update)
      page.disconnect()
    }
  }, [heightPx, count, isWhole])
  return isWhole ? { from: 0, to: count } : { from: Math.min(range.from, count), to: Math.min(range.to, count) }
}
