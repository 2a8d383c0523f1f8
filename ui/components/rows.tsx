/**
 * A virtualized list: only the visible rows are rendered, so long lists scroll smoothly. All rows have the same height.
 */
import type { ComponentChildren } from 'preact'
import { useEffect, useRef, useState } from 'preact/hooks'

/** Extra rows rendered above and below the viewport, so that fast scrolling shows no gap. */
const SPARE_ROWS = 12

interface RowsProps<T> {
  items: readonly T[]
  /** Row height in pixels; must match the style sheet. */
  height: number
  keyOf(item: T): string
  /** Accessible name of the list. */
  label: string
  children(item: T): ComponentChildren
}

export function Rows<T>({ items, height, keyOf, label, children }: RowsProps<T>) {
  const list = useRef<HTMLUListElement>(null)
  const [range, setRange] = useState({ from: 0, to: 60 })
  useEffect(() => {
    const update = () => {
      const top = list.current?.getBoundingClientRect().top ?? 0
      const from = Math.max(0, Math.floor(-top / height) - SPARE_ROWS)
      const to = Math.ceil((innerHeight - top) / height) + SPARE_ROWS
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
  }, [height, items.length])
  const shown = items.slice(range.from, range.to)
  return (
    <ul class="rows" ref={list} aria-label={label} style={{ height: `${items.length * height}px` }}>
      {shown.map((item, at) => (
        <li
          key={keyOf(item)}
          aria-setsize={items.length}
          aria-posinset={range.from + at + 1}
          style={{ transform: `translateY(${(range.from + at) * height}px)`, height: `${height}px` }}
        >
          {children(item)}
        </li>
      ))}
    </ul>
  )
}
