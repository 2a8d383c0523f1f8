/** Writes JSON values as HCL, laid out as people write config entries. */
import { isMap } from '../../../base/data/is-map.ts'
import { maxOf } from '../../../base/data/lists.ts'
import { escapeText } from '../../../cli/kv/display.ts'
import type { Fields } from './items.ts'

const INDENT = '  '
const INLINE_LIST_CHARS_MAX = 80
const HEREDOC_END = 'EOT'

/** HCL has no null. It is written all the same, so a caller that needs valid HCL must parse the result. */
export function hclText(fields: Fields): string {
  return bodyOf(fields, '')
}

function bodyOf(fields: Fields, indent: string): string {
  const rows = Object.entries(fields).map(([name, value]) => ({
    name: /^(?!true$|false$)[A-Za-z_][\w-]*$/.test(name) ? name : quoted(name),
    text: typeof value === 'string' && fitsHeredoc(value) ? heredoc(value) : expressionOf(value, indent),
  }))
  // Values of one line are aligned with those directly above and below them.
  const groups: (typeof rows)[] = []
  for (const [at, row] of rows.entries()) {
    const continues = at > 0 && !row.text.includes('\n') && !rows[at - 1]!.text.includes('\n')
    if (continues) groups.at(-1)!.push(row)
    else groups.push([row])
  }
  const lines = groups.flatMap((group) => {
    const width = maxOf(group.map(({ name }) => name.length))
    return group.map(({ name, text }) => `${indent}${name.padEnd(width)} = ${text}\n`)
  })
  return lines.join('')
}

function expressionOf(value: unknown, indent: string): string {
  if (typeof value === 'string') return quoted(value)
  if (isMap(value)) return Object.keys(value).length === 0 ? '{}' : `{\n${bodyOf(value, indent + INDENT)}${indent}}`
  if (!Array.isArray(value)) return String(value)
  const elements = value.map((each) => expressionOf(each, indent + INDENT))
  const inline = `[${elements.join(', ')}]`
  if (inline.length <= INLINE_LIST_CHARS_MAX && !inline.includes('\n')) return inline
  return `[\n${elements.map((each) => `${indent}${INDENT}${each},\n`).join('')}${indent}]`
}

function fitsHeredoc(text: string): boolean {
  return (
    text.endsWith('\n') && text.split('\n').every((line) => escapeText(line) === line && line.trim() !== HEREDOC_END)
  )
}

const heredoc = (text: string) => `<<${HEREDOC_END}\n${text}${HEREDOC_END}`

/** HCL reads no escapes inside `${...}`, so the dollar sign is escaped unless what follows needs none. */
function quoted(text: string): string {
  const escaped = escapeText(text.replace(/["\\]/g, '\\$&'))
  return `"${escaped.replace(/\$(?=\{(?![^\\{}]*\}))/g, '\\u0024')}"`
}
