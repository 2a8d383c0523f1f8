/** The controls above a list: search, filters and order. Their values are in the URL's query. */
import { ArrowUpDown, Check, ChevronDown, Search as SearchIcon } from 'lucide-preact'
import type { ComponentChildren } from 'preact'
import { useState } from 'preact/hooks'
import { classes, Icon } from './icon.tsx'
import { Popover } from './popover.tsx'
import { updateQuery, useQuery, useQueryList } from './query.ts'
import { compareText } from './sorting.ts'
import { useCommonTexts } from './texts.ts'

interface ToolbarProps {
  /** How many rows match, and how many there are. */
  count?: readonly [shown: number, all: number] | undefined
  children: ComponentChildren
}

export function Toolbar({ count, children }: ToolbarProps) {
  const texts = useCommonTexts()
  return (
    <div class="toolbar">
      {children}
      <span class="toolbar-count" aria-live="polite">
        {count && texts.count(...count)}
      </span>
    </div>
  )
}

/** @param placeholder names what is searched, such as "Name, tag or node" */
export function SearchBox({ placeholder, name = 'filter' }: { placeholder: string; name?: string }) {
  const texts = useCommonTexts()
  return (
    <div class="search-box">
      <Icon of={SearchIcon} />
      <input
        type="search"
        aria-label={`${texts.search}: ${placeholder}`}
        placeholder={placeholder}
        autocomplete="off"
        spellcheck={false}
        value={useQuery(name)}
        onInput={(event) => updateQuery({ [name]: event.currentTarget.value })}
      />
    </div>
  )
}

export interface FilterOption {
  value: string
  label: ComponentChildren
  count?: number | undefined
}

/** A menu with more options gets a search, and shows only the first ones. */
const OPTIONS_MAX = 30

interface FilterProps {
  name: string
  label: string
  options: readonly FilterOption[]
  /** Sorts the options by value, once the menu is open. */
  sorts?: boolean
}

/** Selects any number of values. Apply them with `useFacets`, or read them with `useQueryList(name)`. */
export function Filter(props: FilterProps) {
  const selected = useQueryList(props.name)
  if (props.options.length + selected.length === 0) return null
  return (
    <Popover
      class={classes('button', selected.length > 0 && 'active')}
      button={
        <>
          {props.label}
          {selected.length > 0 && <span class="count"> {selected.length}</span>}
          <Icon of={ChevronDown} />
        </>
      }
    >
      {(close) => <FilterMenu {...props} close={close} />}
    </Popover>
  )
}

function FilterMenu({ name, label, options, sorts, close }: FilterProps & { close(): void }) {
  const texts = useCommonTexts()
  const selected = useQueryList(name)
  const [search, setSearch] = useState('')
  // A value from a shared URL must be removable even if no row has it.
  const unknown = selected.filter((value) => !options.some((option) => option.value === value))
  const all: FilterOption[] = [...options, ...unknown.map((value) => ({ value, label: value }))]
  const found = all.filter(({ value }) => value.toLowerCase().includes(search.toLowerCase()))
  if (sorts) found.sort((a, b) => compareText(a.value, b.value))
  const shown = found.filter(({ value }, at) => at < OPTIONS_MAX || selected.includes(value) || value === search)
  const toggle = (value: string) =>
    updateQuery({ [name]: selected.includes(value) ? selected.filter((each) => each !== value) : [...selected, value] })
  return (
    <fieldset aria-label={label}>
      {(all.length > OPTIONS_MAX || search !== '') && (
        <input
          type="search"
          class="menu-search"
          aria-label={`${texts.search}: ${label}`}
          placeholder={texts.search}
          value={search}
          onInput={(event) => setSearch(event.currentTarget.value)}
        />
      )}
      {shown.map(({ value, label, count }) => (
        <label class="menu-item" key={value}>
          <input type="checkbox" checked={selected.includes(value)} onChange={() => toggle(value)} />
          <span class="menu-label">{label}</span>
          {count !== undefined && <span class="menu-end"> {count.toLocaleString('en')}</span>}
        </label>
      ))}
      {found.length > shown.length && <p class="menu-note">{texts.more(found.length - shown.length)}</p>}
      {selected.length > 0 && (
        <button
          type="button"
          class="menu-item menu-footer"
          onClick={() => {
            updateQuery({ [name]: '' })
            close()
          }}
        >
          {texts.clear}
        </button>
      )}
    </fieldset>
  )
}

interface SortMenuProps {
  /** Values are those of a table's order, such as `Name:asc`. The first is the default. */
  options: readonly { value: string; label: string }[]
  name?: string
}

/** Offers a table's orders by name, including those of columns that are hidden on a phone. */
export function SortMenu({ options, name = 'sort' }: SortMenuProps) {
  const texts = useCommonTexts()
  const current = useQuery(name) || options[0]?.value
  return (
    <Popover
      button={
        <>
          <Icon of={ArrowUpDown} />
          {texts.sort}
        </>
      }
    >
      {(close) =>
        options.map(({ value, label }, at) => (
          <button
            type="button"
            class="menu-item"
            key={value}
            aria-pressed={value === current}
            onClick={() => {
              updateQuery({ [name]: at === 0 ? '' : value })
              close()
            }}
          >
            {label}
            <span class="menu-end">{value === current && <Icon of={Check} />}</span>
          </button>
        ))
      }
    </Popover>
  )
}
