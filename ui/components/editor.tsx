/** A text editor with syntax highlighting, which shows syntax errors below it. */
import { useEffect, useLayoutEffect, useRef, useState } from 'preact/hooks'
import { useTexts } from '../texts/index.ts'
import { type Language, syntaxError } from '../values.ts'
import type { Code } from './code.ts'

interface EditorProps {
  label: string
  text: string
  language: Language
  readOnly?: boolean
  onText(text: string): void
}

const LINES_MIN = 8
const LINES_MAX = 32
/** Debounce delay of the syntax check. */
const CHECK_AFTER_MS = 200

export function Editor({ label, text, language, readOnly = false, onText }: EditorProps) {
  const texts = useTexts()
  const error = useSyntaxError(language, text)
  const lines = text.split('\n').length
  return (
    <div class="editor">
      <Field {...{ label, text, language, readOnly, onText, isInvalid: error !== undefined }} />
      <p class={error === undefined ? 'quiet' : 'warning'} aria-live="polite">
        {error === undefined
          ? `${language === 'text' ? '' : `${language.toUpperCase()} · `}${texts.common.lines(lines)}`
          : error}
      </p>
    </div>
  )
}

function Field(props: Required<EditorProps> & { isInvalid: boolean }) {
  const texts = useTexts()
  const { label, text, language, readOnly, isInvalid } = props
  const host = useRef<HTMLDivElement>(null)
  const code = useRef<Code | undefined>(undefined)
  const latest = useRef(props)
  latest.current = props
  const [state, setState] = useState<'loading' | 'there' | 'unloadable'>('loading')
  useEffect(() => {
    let unmounted = false
    import('./code.ts').then(
      ({ openCode }) => {
        if (unmounted) return
        code.current = openCode(host.current!, latest.current.text, latest.current, (next) => {
          if (next !== latest.current.text) latest.current.onText(next)
        })
        setState('there')
      },
      // Fall back to a plain text area.
      () => setState('unloadable'),
    )
    return () => {
      unmounted = true
      code.current?.destroy()
    }
  }, [])
  // A layout effect runs before the next keystroke, so a stale prop cannot overwrite newer input.
  useLayoutEffect(() => code.current?.show(text), [text])
  useEffect(() => code.current?.set({ label, language, readOnly, isInvalid }), [label, language, readOnly, isInvalid])
  if (state === 'unloadable')
    return (
      <textarea
        aria-label={label}
        aria-invalid={isInvalid}
        spellcheck={false}
        autocapitalize="off"
        wrap="off"
        rows={Math.min(LINES_MAX, Math.max(LINES_MIN, text.split('\n').length + 1))}
        readOnly={readOnly}
        value={text}
        onInput={(event) => props.onText(event.currentTarget.value)}
      />
    )
  return (
    <>
      {state === 'loading' ? <p class="quiet">{texts.common.loading}</p> : null}
      <div ref={host} />
    </>
  )
}

/** JSON is checked synchronously because saving depends on it. YAML and HCL load a parser on demand. */
function useSyntaxError(language: Language, text: string): string | undefined {
  const [found, setFound] = useState<string>()
  const isOther = language === 'yaml' || language === 'hcl'
  useEffect(() => {
    if (!isOther) return
    let unmounted = false
    const timer = setTimeout(async () => {
      const parsers = await import('../syntax-errors.ts').catch(() => undefined)
      if (!unmounted) setFound(language === 'yaml' ? parsers?.yamlError(text) : parsers?.hclError(text))
    }, CHECK_AFTER_MS)
    return () => {
      unmounted = true
      clearTimeout(timer)
    }
  }, [language, text])
  return isOther ? found : syntaxError(language, text)
}
