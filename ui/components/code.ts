/**
 * The CodeMirror editor, loaded on first use. It lives in a shadow root so that its styles are constructed style
 * sheets, because the page's content security policy blocks inline styles. It uses the page's light or dark colours.
 * Tab moves the focus, as in other fields.
 */
import { defaultKeymap, history, historyKeymap } from '@codemirror/commands'
import { json } from '@codemirror/lang-json'
import { yaml } from '@codemirror/lang-yaml'
import { HighlightStyle, StreamLanguage, type StreamParser, syntaxHighlighting } from '@codemirror/language'
import { Compartment, EditorState, type Extension } from '@codemirror/state'
import { EditorView, keymap, lineNumbers } from '@codemirror/view'
import { tags } from '@lezer/highlight'
import type { Language } from '../values.ts'

export interface CodeOptions {
  label: string
  language: Language
  readOnly: boolean
  isInvalid: boolean
}

export interface Code {
  /** Sets the text. If it is unchanged, the cursor stays where it is. */
  show(text: string): void
  set(options: CodeOptions): void
  destroy(): void
}

interface HclState {
  inComment: boolean
  /** Terminator of the current heredoc. */
  end: string | undefined
}

const hcl: StreamParser<HclState> = {
  startState: () => ({ inComment: false, end: undefined }),
  token(stream, state) {
    if (state.end !== undefined) {
      const line = stream.match(/.*/) as RegExpMatchArray
      if (line[0].trim() === state.end) state.end = undefined
      return 'string'
    }
    if (state.inComment || stream.match('/*')) {
      state.inComment = !stream.match(/.*?\*\//)
      if (state.inComment) stream.skipToEnd()
      return 'comment'
    }
    if (stream.eatSpace()) return null
    if (stream.match(/#.*|\/\/.*/)) return 'comment'
    const here = stream.match(/<<-?(\w+)/) as RegExpMatchArray | null
    if (here !== null) {
      state.end = here[1]
      return 'string'
    }
    if (stream.match(/"(?:\\.|[^"\\])*"?/)) return stream.match(/\s*[={]/, false) ? 'propertyName' : 'string'
    if (stream.match(/-?\d[\w.]*/)) return 'number'
    if (stream.match(/(?:true|false|null)\b/)) return 'bool'
    if (stream.match(/[\w.-]+/)) return 'propertyName'
    stream.next()
    return null
  },
}

/** Created once, because a new instance would parse the whole text again. */
const LANGUAGES: Record<Language, Extension> = {
  text: [],
  json: json(),
  yaml: yaml(),
  hcl: StreamLanguage.define(hcl),
}

const colours = HighlightStyle.define([
  { tag: tags.propertyName, color: 'var(--accent)' },
  { tag: [tags.string, tags.content], color: 'var(--passing)' },
  { tag: [tags.number, tags.bool, tags.null, tags.keyword], color: 'var(--warning)' },
  { tag: tags.comment, color: 'var(--muted)', fontStyle: 'italic' },
])

const theme = EditorView.theme({
  '&': {
    border: '1px solid var(--border)',
    borderRadius: '6px',
    background: 'var(--background)',
    color: 'var(--text)',
  },
  '&.cm-focused': { outline: '3px solid var(--accent)', outlineOffset: '1px' },
  '.cm-scroller': { fontFamily: 'ui-monospace, "Noto Sans Mono", monospace', fontSize: '0.9em', maxHeight: '65vh' },
  '.cm-content': { minHeight: '11em', caretColor: 'var(--text)' },
  '.cm-gutters': { background: 'var(--raised)', color: 'var(--muted)', borderRight: '1px solid var(--border)' },
})

export function openCode(host: HTMLElement, text: string, options: CodeOptions, onText: (text: string) => void): Code {
  const root = host.shadowRoot ?? host.attachShadow({ mode: 'open' })
  const changing = new Compartment()
  const view = new EditorView({
    root,
    parent: root,
    state: EditorState.create({
      doc: text,
      extensions: [
        lineNumbers(),
        history(),
        keymap.of([...defaultKeymap, ...historyKeymap]),
        syntaxHighlighting(colours),
        theme,
        EditorView.updateListener.of((update) => {
          if (update.docChanged) onText(update.state.doc.toString())
        }),
        changing.of(extensionsOf(options)),
      ],
    }),
  })
  return {
    show(next) {
      if (view.state.doc.toString() !== next)
        view.dispatch({ changes: { from: 0, to: view.state.doc.length, insert: next } })
    },
    set: (next) => view.dispatch({ effects: changing.reconfigure(extensionsOf(next)) }),
    destroy: () => view.destroy(),
  }
}

function extensionsOf({ label, language, readOnly, isInvalid }: CodeOptions): Extension {
  return [
    LANGUAGES[language],
    EditorState.readOnly.of(readOnly),
    EditorView.contentAttributes.of({
      'aria-label': label,
      'aria-invalid': String(isInvalid),
      'aria-readonly': String(readOnly),
    }),
  ]
}
