/** A text editor with syntax highlighting, which shows syntax errors below it. It keeps the text's line endings. */
import { TriangleAlert } from 'lucide-preact'
import { useEffect, useLayoutEffect, useRef, useState } from 'preact/hooks'
import { LANGUAGES, type Language } from '../values.ts'
import type { Code } from './editor/code.ts'
import { ENDINGS, type Ending, ExactText, endingsName, withEnding } from './editor/line-endings.ts'
import { useSyntaxError } from './editor/syntax-check.ts'
import { useTexts } from './editor/texts.ts'
import { useCaret } from './kit/caret.ts'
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

export function Editor(props: EditorProps) {
  const { label, text, language, readOnly = false, keepsBom, onLanguage } = props
  const texts = useTexts()
  const onText = (next: string) =>
    props.onText(keepsBom || text.startsWith('\ufeff') ? next : next.replace(/^\ufeff/, ''))
  const error = useSyntaxError(language, text)
  const endings = useEndings(text)
  const choosesEndings = !readOnly && (keepsBom || endings.name !== 'LF')
  const facts = [
    !onLanguage && language !== 'text' && texts.languages[language],
    texts.lines(text.split(/\r\n|\r|\n/).length),
    !choosesEndings && endings.name !== 'LF' && texts.endings[endings.name],
    text.startsWith('\ufeff') && 'BOM',
  ]
  return (
    <div class="editor" onPasteCapture={readOnly ? undefined : endings.onPaste}>
      <Field {...{ label, text, language, readOnly, onText }} isInvalid={error !== undefined} ending={endings.first} />
      <div class="editor-status">
        <p class="editor-message" aria-live="polite">
          {error !== undefined && (
            <span class="editor-warning">
              <Icon of={TriangleAlert} /> {error}
            </span>
          )}
          {endings.isPasteConverted && <span class="quiet"> {texts.pasteConverted}</span>}
        </p>
        <span class="quiet">{facts.filter(Boolean).join(' · ')}</span>
        {choosesEndings && (
          <select
            aria-label={texts.lineEndings}
            value={endings.name}
            onChange={(event) => onText(endings.choose(event.currentTarget.value as EndingName))}
          >
            {[...new Set(['LF', 'CRLF', endings.name] as const)].map((each) => (
              <option key={each} value={each} disabled={each === 'mixed'}>
                {texts.endings[each]}
              </option>
            ))}
          </select>
        )}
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

type EndingName = keyof typeof ENDINGS

/** A text of one line has the ending that it had last, or that was chosen. */
function useEndings(text: string) {
  const found = endingsName(text)
  const last = useRef<EndingName>('LF')
  const [paste, setPaste] = useState<{ endings?: ReturnType<typeof endingsName> }>({})
  // A paste may be undone.
  if (found !== undefined && found !== 'mixed' && found !== paste.endings) last.current = found
  return {
    name: found ?? last.current,
    first: ENDINGS[last.current],
    isPasteConverted: paste.endings !== undefined && found !== undefined && paste.endings !== found,
    onPaste: (event: ClipboardEvent) => setPaste({ endings: endingsName(event.clipboardData?.getData('text') ?? '') }),
    /** @returns the text with this ending */
    choose(name: EndingName): string {
      last.current = name
      setPaste({})
      return withEnding(text, ENDINGS[name])
    },
  }
}

type FieldProps = Required<Omit<EditorProps, 'onLanguage' | 'keepsBom'>> & { isInvalid: boolean; ending: Ending }

function Field(props: FieldProps) {
  const { label, text, language, readOnly, isInvalid, ending } = props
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
    () => code.current?.set({ label, language, readOnly, isInvalid, ending }),
    [label, language, readOnly, isInvalid, ending],
  )
  if (state === 'unloadable') return <PlainField {...props} />
  return (
    <>
      {state === 'loading' && <Loading />}
      <div ref={host} />
    </>
  )
}

function PlainField({ label, text, readOnly, isInvalid, ending, onText }: FieldProps) {
  const [exact] = useState(() => new ExactText(text))
  if (exact.text !== text) exact.reset(text)
  const clipboard = useRef<string | undefined>(undefined)
  return (
    <textarea
      ref={useCaret(exact.plain)}
      class="mono"
      aria-label={label}
      aria-invalid={isInvalid}
      spellcheck={false}
      autocapitalize="off"
      wrap="off"
      rows={Math.min(LINES_MAX, Math.max(LINES_MIN, exact.plain.split('\n').length + 1))}
      readOnly={readOnly}
      value={exact.plain}
      onPaste={(event) => {
        clipboard.current = event.clipboardData?.getData('text')
      }}
      onInput={(event) => {
        onText(exact.change(event.currentTarget.value, { first: ending, clipboard: clipboard.current }))
        clipboard.current = undefined
      }}
    />
  )
}
