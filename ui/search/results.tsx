/** The list below the search field. It handles the field's arrow keys and Enter. */
import { useLayoutEffect, useState } from 'preact/hooks'
import { Icon, Status } from '../components/kit/index.ts'
import { navigate } from '../router.ts'
import { usePreference } from '../session.ts'
import { settings } from '../settings.ts'
import { useTexts } from './texts.ts'
import { type Result, useResults } from './use-results.ts'

export interface ResultsProps {
  datacenter: string
  text: string
  input: HTMLInputElement
  onClose(): void
}

const keyOf = ({ target }: Result) => (typeof target === 'string' ? target : 'action')

export default function Results({ datacenter, text, input, onClose }: ResultsProps) {
  const texts = useTexts()
  const isAnonymous = usePreference('token') === '' && settings.acl
  const { groups, loading, failure, scanned } = useResults(datacenter, text)
  const all = groups.flatMap(({ results }) => results)
  // By key, so that results that arrive later do not move the selection.
  const [chosen, setChosen] = useState<{ text: string; key: string }>()
  const active = Math.max(0, chosen?.text === text ? all.findIndex((each) => keyOf(each) === chosen.key) : 0)
  const choose = (result: Result | undefined) => result && setChosen({ text, key: keyOf(result) })
  const open = ({ target }: Result) => {
    if (typeof target !== 'string') return target()
    onClose()
    navigate(target)
  }

  useLayoutEffect(() => {
    const onKey = (event: KeyboardEvent) => {
      if (event.isComposing) return
      if (event.key === 'ArrowDown') choose(all[(active + 1) % all.length])
      else if (event.key === 'ArrowUp') choose(all.at(active - 1))
      else if (event.key === 'Enter' && all[active]) open(all[active])
      else return
      event.preventDefault()
    }
    input.addEventListener('keydown', onKey)
    return () => input.removeEventListener('keydown', onKey)
  })
  useLayoutEffect(() => {
    input.ariaExpanded = String(all.length > 0)
    if (all.length === 0) return input.removeAttribute('aria-activedescendant')
    input.setAttribute('aria-activedescendant', `search-result-${active}`)
    document.getElementById(`search-result-${active}`)?.scrollIntoView({ block: 'nearest' })
  }, [active, text, all.length === 0])

  const progress = scanned === undefined ? texts.searching : texts.scanning(scanned)
  const found = all.filter(({ target }) => typeof target === 'string').length
  return (
    <>
      <div
        class="search-results"
        id="search-results"
        role="listbox"
        aria-label={texts.results}
        hidden={all.length === 0}
        tabIndex={-1}
        onMouseDown={(event) => event.preventDefault()}
      >
        {groups.map(({ title, note, results }) => (
          // biome-ignore lint/a11y/useSemanticElements: a listbox cannot contain a fieldset
          <div key={title} role="group" aria-label={note ? `${title}, ${note}` : title}>
            <p class="menu-note" aria-hidden="true">
              {title}
              {note && ` · ${note}`}
            </p>
            {results.map((result) => (
              // biome-ignore lint/a11y/useKeyWithClickEvents: the search field handles the keys
              <div
                key={keyOf(result)}
                id={`search-result-${all.indexOf(result)}`}
                class="menu-item"
                role="option"
                tabIndex={-1}
                aria-selected={result === all[active]}
                onPointerMove={() => result !== all[active] && choose(result)}
                onClick={() => open(result)}
              >
                <Icon of={result.icon} />
                <span class="truncate">{result.label}</span> <span class="menu-end truncate">{result.detail}</span>{' '}
                {result.health && <Status health={result.health} compact />}
              </div>
            ))}
          </div>
        ))}
      </div>
      {all.length === 0 && !loading && <p class="search-message">{texts.nothing}</p>}
      <div class="search-footer">
        <span role="status">
          {failure ?? (loading ? progress : isAnonymous ? texts.anonymous : text && texts.found(found))}
        </span>
        <span class="search-keys" aria-hidden="true">
          <kbd>↑</kbd> <kbd>↓</kbd> {texts.move} <kbd>Enter</kbd> {texts.open} <kbd>Esc</kbd> {texts.close}
        </span>
      </div>
    </>
  )
}
