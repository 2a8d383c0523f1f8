/**
 * The search over services, nodes, keys and pages, opened with Ctrl+K, Cmd+K or `/`. Only its field is part of the
 * first page, so that no keystroke is lost while the rest loads.
 */
import { Search, X } from 'lucide-preact'
import type { ComponentType } from 'preact'
import { useLayoutEffect, useState } from 'preact/hooks'
import { Button, Icon, useCommonTexts, useModal } from '../components/kit/index.ts'
import type { Route } from '../router.ts'
import { useTexts } from '../shell/texts.ts'
import type { ResultsProps } from './results.tsx'

const TEXT_CHARS_MAX = 512

export function useSearch({ datacenter }: Route) {
  const [isOpen, setOpen] = useState(false)
  useLayoutEffect(() => {
    const onKey = (event: KeyboardEvent) => {
      if (!isShortcut(event) || document.querySelector('dialog[open]:not(.search)')) return
      event.preventDefault()
      setOpen((before) => !before)
    }
    addEventListener('keydown', onKey)
    return () => removeEventListener('keydown', onKey)
  }, [])
  return {
    open: () => setOpen(true),
    dialog: isOpen && <SearchDialog datacenter={datacenter} onClose={() => setOpen(false)} />,
  }
}

function isShortcut(event: KeyboardEvent): boolean {
  if (event.defaultPrevented || event.altKey) return false
  if (event.ctrlKey || event.metaKey) return event.key === 'k'
  // The editor is in a shadow root, which hides it from `event.target`.
  const target = event.composedPath()[0] as HTMLElement
  return event.key === '/' && !target.isContentEditable && !target.matches('input, textarea, select')
}

function SearchDialog({ datacenter, onClose }: { datacenter: string; onClose(): void }) {
  const texts = useTexts()
  const common = useCommonTexts()
  const [text, setText] = useState('')
  const [input, setInput] = useState<HTMLInputElement | null>(null)
  const [loaded, setLoaded] = useState<{ default: ComponentType<ResultsProps> } | 'failed'>()
  useLayoutEffect(() => {
    import('./results.tsx').then(setLoaded, () => setLoaded('failed'))
  }, [])
  return (
    // biome-ignore lint/a11y/useKeyWithClickEvents: a click on the backdrop closes it, as Escape does
    <dialog
      ref={useModal(onClose)}
      class="search"
      aria-label={texts.search}
      onClick={(event) => event.target === event.currentTarget && onClose()}
    >
      <div class="search-field">
        <Icon of={Search} />
        <input
          ref={setInput}
          type="text"
          role="combobox"
          aria-label={texts.searchHelp}
          aria-autocomplete="list"
          aria-controls="search-results"
          aria-expanded="false"
          placeholder={texts.searchHelp}
          autocomplete="off"
          autocapitalize="off"
          spellcheck={false}
          maxLength={TEXT_CHARS_MAX}
          value={text}
          onInput={(event) => setText(event.currentTarget.value)}
        />
        <Button kind="ghost" small icon={X} label={common.close} onClick={onClose} />
      </div>
      {loaded === 'failed' && <p class="search-message">{texts.unloadableHelp}</p>}
      {typeof loaded === 'object' && input && (
        <loaded.default datacenter={datacenter} text={text.trim()} input={input} onClose={onClose} />
      )}
    </dialog>
  )
}
