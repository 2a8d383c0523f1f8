/**
 * A sortable table. Only the rows near the viewport are rendered, so all have one height. The arrow keys, Home and End
 * move between the rows' links.
 */
import { ArrowDown, ArrowUp } from 'lucide-preact'
import type { ComponentChildren } from 'preact'
import { useLayoutEffect, useMemo, useRef } from 'preact/hooks'
import { classes, Icon, type IconType } from './icon.tsx'
import { updateQuery, useQuery } from './query.ts'
import { type Order, parseOrder, sortRows } from './sorting.ts'
import { useVisibleRows } from './visible-rows.ts'

const ROW_PX = 40
const TALL_ROW_PX = 56

export interface Column<T> {
  /** Names the column in the URL: `sort=ID:asc`. */
  id: string
  header: string
  /** Shows the header only to screen readers, for a column of buttons. */
  hideHeader?: boolean
  cell(row: T): ComponentChildren
  /** Makes the column sortable. Rows with equal keys keep their given order. */
  sortBy?(row: T): string | number
  /** A CSS length. Columns without one share the remaining width. */
  width?: string
  /** The width on a phone. */
  narrowWidth?: string
  /**
   * The table width from which the column is shown: `medium` 560 px, `wide` 860 px. Default: `medium`; first column:
   * `always`.
   */
  show?: 'always' | 'medium' | 'wide'
  align?: 'end'
}

interface TableProps<T> {
  /** Accessible name. */
  label: string
  /** Memoize a long list: it is sorted again whenever the array changes. */
  rows: readonly T[]
  columns: readonly (Column<T> | false)[]
  keyOf(row: T): string
  /** Such as `Status:asc`. Without it, rows keep their order until a header is clicked. */
  defaultSort?: string
  /** The query parameter with the order, if a page has several sortable tables. */
  sortName?: string
  /** Rows have room for two lines. */
  tall?: boolean
  /** For short tables: every row is rendered, cells wrap, and on a phone all of a row's cells are stacked. */
  wrap?: boolean
  /** Marks a row that needs attention. */
  toneOf?(row: T): 'critical' | 'warning' | undefined
  /** Shown instead of a table without rows. */
  empty?: ComponentChildren
}

export function Table<T>(props: TableProps<T>) {
  const { label, keyOf, defaultSort = '', sortName = 'sort', tall, wrap, toneOf, empty } = props
  const columns = props.columns.filter((column) => column !== false)
  const sorterOf = ({ id }: Order) => columns.find((column) => column.id === id)?.sortBy
  const requested = parseOrder(useQuery(sortName))
  const order = sorterOf(requested) ? requested : parseOrder(defaultSort)
  const rows = useMemo(() => {
    const sortBy = sorterOf(order)
    return sortBy ? sortRows(props.rows, sortBy, order.descending) : props.rows
  }, [props.rows, order.id, order.descending])

  const body = useRef<HTMLTableSectionElement>(null)
  const heightPx = tall ? TALL_ROW_PX : ROW_PX
  const visible = useVisibleRows(body, wrap ? 0 : rows.length, heightPx)
  const { from, to } = wrap ? { from: 0, to: rows.length } : visible
  const onKeyDown = useRowKeys(body, rows.length, heightPx)
  // Scrolling keeps the elements of the rows that stay, and Preact skips an element that it has already rendered.
  const rendered = useMemo(() => ({ current: new Map<number, ComponentChildren>() }), [props, rows])

  if (rows.length === 0 && empty !== undefined) return <>{empty}</>
  const cellClasses = columns.map(({ show, align }, at) =>
    classes(`show-${show ?? (at === 0 ? 'always' : 'medium')}`, align),
  )
  const renderRow = (row: T, at: number) => (
    <tr key={keyOf(row)} aria-rowindex={at + 2} data-tone={toneOf?.(row)}>
      {columns.map(({ id, cell, header, hideHeader }, n) => (
        <td key={id} class={cellClasses[n]} data-label={wrap && n > 0 && !hideHeader ? header : undefined}>
          {cell(row)}
        </td>
      ))}
    </tr>
  )
  const previous = rendered.current
  rendered.current = new Map()
  for (let at = from; at < to; at++) rendered.current.set(at, previous.get(at) ?? renderRow(rows[at]!, at))
  return (
    <div class={classes('table', wrap ? 'table-wrap' : 'table-fixed')} style={{ '--row': `${heightPx}px` }}>
      <table aria-label={label} aria-rowcount={rows.length + 1}>
        <thead>
          <tr aria-rowindex={1}>
            {columns.map((column, at) => (
              <Header key={column.id} column={column} class={cellClasses[at]!} order={order} sortName={sortName} />
            ))}
          </tr>
        </thead>
        <tbody ref={body} onClick={followRowLink} onKeyDown={onKeyDown}>
          <Spacer heightPx={from * heightPx} />
          {[...rendered.current.values()]}
          <Spacer heightPx={(rows.length - to) * heightPx} />
        </tbody>
      </table>
    </div>
  )
}

function Header<T>(props: { column: Column<T>; class: string; order: Order; sortName: string }) {
  const { id, header, hideHeader, sortBy, width = 'auto', narrowWidth = width } = props.column
  const { descending } = props.order
  const isSorted = props.order.id === id
  return (
    <th
      scope="col"
      class={props.class}
      style={{ '--width': width, '--narrow-width': narrowWidth }}
      aria-sort={isSorted ? (descending ? 'descending' : 'ascending') : undefined}
    >
      {sortBy === undefined ? (
        <span class={hideHeader ? 'unseen' : undefined}>{header}</span>
      ) : (
        <button
          type="button"
          onClick={() => updateQuery({ [props.sortName]: `${id}:${isSorted && !descending ? 'desc' : 'asc'}` })}
        >
          {header}
          <Icon of={isSorted && descending ? ArrowDown : ArrowUp} />
        </button>
      )}
    </th>
  )
}

/** Takes the place of the rows that are not rendered. */
function Spacer({ heightPx }: { heightPx: number }) {
  if (heightPx === 0) return null
  // biome-ignore lint/a11y/noAriaHiddenOnFocusable: the row has no content and cannot be focused
  return <tr class="spacer" aria-hidden="true" style={{ height: `${heightPx}px` }} />
}

/** A click anywhere in a row follows its `RowName` link, unless it hit a control or selected text. */
function followRowLink(event: MouseEvent): void {
  const target = event.target as Element
  if (target.closest('a, button, input, select, label, summary, dialog, pre') || String(getSelection()) !== '') return
  target.closest('tr')?.querySelector('a.row-link')?.dispatchEvent(new MouseEvent('click', event))
}

function useRowKeys(body: { readonly current: HTMLElement | null }, count: number, heightPx: number) {
  /** The row to focus once scrolling has rendered it. */
  const pending = useRef<number | undefined>(undefined)
  const focus = (at: number) => {
    const row = body.current?.querySelector(`[aria-rowindex="${at + 2}"]`)
    row?.querySelector<HTMLElement>('a[href], button')?.focus()
    pending.current = row ? undefined : at
  }
  useLayoutEffect(() => {
    if (pending.current !== undefined) focus(pending.current)
  })
  return (event: KeyboardEvent) => {
    const target = event.target as Element
    if (!target.matches('a, button') || target.closest('.popover, dialog') || event.altKey || event.metaKey) return
    const at = Number(target.closest('tr')?.ariaRowIndex) - 2
    const next = { ArrowDown: at + 1, ArrowUp: at - 1, Home: 0, End: count - 1 }[event.key]
    if (next === undefined || next < 0 || next >= count) return
    event.preventDefault()
    focus(next)
    if (pending.current !== undefined)
      scrollBy(0, body.current!.getBoundingClientRect().top + next * heightPx - innerHeight / 2)
  }
}

interface RowNameProps {
  /** Makes the whole row a link. */
  href?: string | undefined
  icon?: IconType | undefined
  /** Shown after the name; they give way to it if space is short. */
  badges?: ComponentChildren
  /** A second line, in a `tall` or `wrap` table. */
  detail?: ComponentChildren
  children: ComponentChildren
}

/** The content of a row's first cell. */
export function RowName({ href, icon, badges, detail, children }: RowNameProps) {
  const Tag = href === undefined ? 'span' : 'a'
  return (
    <div class="row-name">
      {icon && <Icon of={icon} />}
      <div>
        <div class="row-title">
          <Tag class="row-link" href={href} title={typeof children === 'string' ? children : undefined}>
            {children}
          </Tag>
          {badges}
        </div>
        {detail && <div class="row-detail">{detail}</div>}
      </div>
    </div>
  )
}
