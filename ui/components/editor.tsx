/** A text editor with syntax highlighting, which shows syntax errors below it. It keeps the text's line endings. */
import { TriangleAlert } from 'lucide-preact'
import { useEffect, useLayoutEffect, useMemo, useRef, useState } from 'preact/hooks'
import { LANGUAGES, type Language, syntaxError } from '../values.ts'
import type { Code } from './editor/code.ts'
import { ExactText, endingsName } from './editor/line-endings.ts'
import { useTexts } from './editor/texts.ts'
import { Icon, Loading } from './kit/index.ts'

interface EditorProps {
  label: string
  text: string
  language: Language
  readOnly?: boolean
  /**
   * The text is data, of which a pasted byte order mark is a part. Otherwise it is dropped, because parsers reject it.
   */
  keepsBom?: boolean
  onText(text: string): void
  /** Lets the user choose the language. */
  onLanguage?: ((language: Language) => void) | undefined
}

const LINES_MIN = 8
const LINES_MAX = 32
/** Debounce delay of the syntax check. */
const CHECK_AFTER_MS = 200

export function Editor(props: EditorProps) {
  const { label, text, language, readOnly = false, keepsBom, onLanguage } = props
  const texts = useTexts()
  const onText = (next: string) =>
    props.onText(keepsBom || text.startsWith('\ufeff') ? next : next.replace(/^\ufeff/, ''))
  const error = useSyntaxError(language, text)
  const endings = endingsName(text)
  const facts = [
    !onLanguage && language !== 'text' && texts.languages[language],
    texts.lines(text.split(/\r\n|\r|\n/).length),
    endings && texts.endings[endings],
    text.startsWith('\ufeff') && 'BOM',
  ]
  return (
    <div class="editor">
      <Field {...{ label, text, language, readOnly, onText, isInvalid: error !== undefined }} />
      <div class="editor-status">
        <p class="editor-message" aria-live="polite">
          {error !== undefined && (
            <span class="editor-warning">
              <Icon of={TriangleAlert} /> {error}
            </span>
          )}
        </p>
        <span class="quiet">{facts.filter(Boolean).join(' · ')}</span>
        {onLanguage && (
          <select
            aria-label={texts.language}
            value={language}
            onChange={(event) => onLanguage(event.currentTarget.value as Language)}
          >
            {LANGUAGES.map((each) => (
              <option key={each} value={each}>
                {texts.languages[each]}
              </option>
            ))}
          </select>
        )}
      </div>
    </div>
  )
}

type FieldProps = Required<Omit<EditorProps, 'onLanguage' | 'keepsBom'>> & { isInvalid: boolean }

function Field(props: FieldProps) {
  const { label, text, language, readOnly, isInvalid } = props
  const host = useRef<HTMLDivElement>(null)
  const code = useRef<Code | undefined>(undefined)
  const latest = useRef(props)
  latest.current = props
  const [state, setState] = useState<'loading' | 'there' | 'unloadable'>('loading')
  useEffect(() => {
    let unmounted = false
    import('./editor/code.ts').then(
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
  useLayoutEffect(
    () => code.current?.set({ label, language, readOnly, isInvalid }),
    [label, language, readOnly, isInvalid],
  )
  if (state === 'unloadable') return <PlainField {...props} />
  return (
    <>
      {state === 'loading' && <Loading />}
      <div ref={host} />
    </>
  )
}

function PlainField({ label, text, readOnly, isInvalid, onText }: FieldProps) {
  const [exact] = useState(() => new ExactText(text))
  if (exact.text !== text) exact.reset(text)
  return (
    <textarea
      class="mono"
      aria-label={label}
      aria-invalid={isInvalid}
      spellcheck={false}
      autocapitalize="off"
      wrap="off"
      rows={Math.min(LINES_MAX, Math.max(LINES_MIN, exact.plain.split('\n').length + 1))}
      readOnly={readOnly}
      value={exact.plain}
      onInput={(event) => onText(exact.change(event.currentTarget.value))}
    />
  )
}

/** JSON is checked synchronously. The other languages load a parser on demand. */
function useSyntaxError(language: Language, text: string): string | undefined {
  const [found, setFound] = useState<{ language: Language; error: string | undefined }>()
  useEffect(() => {
    if (language !== 'yaml' && language !== 'hcl' && language !== 'xml') return
    let unmounted = false
    const timer = setTimeout(async () => {
      const parsers = await import('./editor/syntax-errors.ts').catch(() => undefined)
      if (!unmounted) setFound({ language, error: parsers?.errorIn(language, text) })
    }, CHECK_AFTER_MS)
    return () => {
      unmounted = true
      clearTimeout(timer)
    }
  }, [language, text])
  const jsonError = useMemo(() => syntaxError(language, text), [language, text])
  return found?.language === language ? found.error : jsonError
}
