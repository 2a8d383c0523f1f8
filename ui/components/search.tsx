/** Search and filter controls whose values are stored in the URL, so that views can be shared. */
import { navigate } from '../router.ts'
import { useTexts } from '../texts/index.ts'

export function Search({ value, help, name = 'filter' }: { value: string; help: string; name?: string }) {
  const texts = useTexts()
  return (
    <input
      type="search"
      class="search"
      aria-label={`${texts.common.search}: ${help}`}
      placeholder={help}
      value={value}
      onInput={(event) => setQuery(name, event.currentTarget.value)}
    />
  )
}

/** Replaces the history entry, so that "back" returns to the previous page. */
export function setQuery(name: string, value: string): void {
  const url = new URL(location.href)
  if (value === '') url.searchParams.delete(name)
  else url.searchParams.set(name, value)
  navigate(url.href, { replace: true })
}

export function Choice<T extends string>({
  name,
  value,
  options,
  label,
}: {
  name: string
  value: string
  options: readonly (readonly [T, string])[]
  label: string
}) {
  return (
    <label class="choice">
      <span>{label}</span>
      <select value={value} onChange={(event) => setQuery(name, event.currentTarget.value)}>
        {options.map(([option, text]) => (
          <option key={option} value={option}>
            {text}
          </option>
        ))}
      </select>
    </label>
  )
}
