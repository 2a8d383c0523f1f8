/**
 * The CodeMirror editor, loaded on first use. It lives in a shadow root so that its styles are constructed style
 * sheets, because the page's content security policy blocks inline styles. It uses the page's light or dark colours.
 * Tab moves the focus, as in other fields.
 */
import { defaultKeymap, historyKeymap } from '@codemirror/commands'
import { json } from '@codemirror/lang-json'
import { yaml } from '@codemirror/lang-yaml'
import { HighlightStyle, StreamLanguage, syntaxHighlighting } from '@codemirror/language'
import { properties } from '@codemirror/legacy-modes/mode/properties'
import { toml } from '@codemirror/legacy-modes/mode/toml'
import { xml } from '@codemirror/legacy-modes/mode/xml'
import { Compartment, EditorState, type Extension, Transaction } from '@codemirror/state'
import { EditorView, highlightSpecialChars, keymap, lineNumbers } from '@codemirror/view'
import { tags } from '@lezer/highlight'
import type { Language } from '../../values.ts'
import { firstEnding, pasted, replacement, stateOf, textIn } from './document.ts'
import { hcl } from './hcl-mode.ts'
import type { Ending } from './line-endings.ts'

export interface CodeOptions {
  label: string
  language: Language
  readOnly: boolean
  isInvalid: boolean
  /** For the first line break of a text. */
  ending: Ending
}

export interface Code {
  /** Sets the text. The cursor keeps its place, and if the text is another one, the undo history ends. */
  show(text: string): void
  set(options: CodeOptions): void
  destroy(): void
}

/** Created once, because a new instance would parse the whole text again. */
const LANGUAGES: Record<Language, Extension> = {
  text: [],
  json: json(),
  yaml: yaml(),
  hcl: StreamLanguage.define(hcl),
  ini: StreamLanguage.define(properties),
  toml: StreamLanguage.define(toml),
  xml: StreamLanguage.define(xml),
}

const colours = HighlightStyle.define([
  { tag: [tags.propertyName, tags.definition(tags.variableName), tags.tagName], color: 'var(--accent)' },
  { tag: [tags.string, tags.content, tags.quote], color: 'var(--passing)' },
  {
    tag: [tags.number, tags.bool, tags.null, tags.keyword, tags.atom, tags.heading, tags.attributeName],
    color: 'var(--warning)',
  },
  { tag: tags.comment, color: 'var(--muted)', fontStyle: 'italic' },
])

const theme = EditorView.theme({
  '&': {
    border: '1px solid var(--border-strong)',
    borderRadius: 'var(--radius)',
    overflow: 'hidden',
    background: 'var(--surface)',
    color: 'var(--text)',
  },
  '&.cm-focused': { outline: '2px solid var(--accent)', outlineOffset: '-1px' },
  '.cm-scroller': { fontFamily: 'var(--font-mono)', fontSize: 'var(--text-sm)', lineHeight: '1.6', maxHeight: '65vh' },
  '.cm-content, .cm-gutter': { minHeight: '12em' },
  '.cm-specialChar': { color: 'var(--critical)' },
  '.cm-content': { caretColor: 'var(--text)' },
  '.cm-gutters': { background: 'var(--raised)', color: 'var(--muted)', borderRight: '1px solid var(--border)' },
})

export function openCode(host: HTMLElement, text: string, options: CodeOptions, onText: (text: string) => void): Code {
  const root = host.shadowRoot ?? host.attachShadow({ mode: 'open' })
  const changing = new Compartment()
  let shown = text
  let clipboard = ''
  const view = new EditorView({
    root,
    parent: root,
    state: stateOf(text, [
      lineNumbers(),
      highlightSpecialChars(),
      keymap.of([...defaultKeymap, ...historyKeymap]),
      syntaxHighlighting(colours),
      theme,
      EditorView.clipboardInputFilter.of((input) => {
        clipboard = input
        return input
      }),
      EditorState.transactionExtender.of((transaction) =>
        transaction.isUserEvent('input.paste') || transaction.isUserEvent('input.drop')
          ? { effects: pasted.of(clipboard) }
          : null,
      ),
      EditorView.updateListener.of((update) => {
        if (!update.docChanged || update.transactions.some((each) => each.annotation(Transaction.remote))) return
        shown = textIn(update.state)
        onText(shown)
      }),
      changing.of(extensionsOf(options)),
    ]),
  })
  return {
    show(next) {
      if (shown === next) return
      shown = next
      view.dispatch(replacement(view.state, next))
    },
    set: (next) => view.dispatch({ effects: changing.reconfigure(extensionsOf(next)) }),
    destroy: () => view.destroy(),
  }
}

function extensionsOf({ label, language, readOnly, isInvalid, ending }: CodeOptions): Extension {
  return [
    LANGUAGES[language],
    firstEnding.of(ending),
    EditorState.readOnly.of(readOnly),
    EditorView.contentAttributes.of({
      // Keeps a scrollable editor reachable by keyboard when it is read-only.
      tabindex: '0',
      'aria-label': label,
      'aria-invalid': String(isInvalid),
      'aria-readonly': String(readOnly),
    }),
  ]
}
