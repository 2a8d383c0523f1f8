/**
 * Parses the `console` blocks of a documentation page: commands after `$ `, each followed by its output. A line `...`
 * matches any number of lines. Values that vary between runs (IDs, times, indexes, column widths) are not compared.
 */

export interface Step {
  command: string
  /** The documented output; "" if there is none. */
  shown: string
}

export function consoleSteps(page: string): Step[] {
  return [...page.matchAll(/^```console\n([\s\S]*?)^```$/gm)].flatMap(([, block]) =>
    block!
      .split(/^\$ /m)
      .slice(1)
      .map((text) => {
        const end = text.indexOf('\n')
        return { command: text.slice(0, end).trim(), shown: text.slice(end + 1).trimEnd() }
      }),
  )
}

const VOLATILE: [RegExp, string][] = [
  [/[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}/g, '<id>'],
  [/\d{4}-\d\d-\d\dT[\d:.]+(Z|[+-]\d{4})/g, '<time>'],
  [/((?:Create|Modify)Index"?:?\s+|\bindex |restore -at=|, id: )\d+/g, '$1<n>'],
  [/( drained +)\S+:/g, '$1<user>:'],
  [/[ \t]+/g, ' '],
]

function normalize(text: string): string {
  return `${VOLATILE.reduce((sofar, [pattern, word]) => sofar.replace(pattern, word), text).trimEnd()}\n`
}

/** Whether the actual output matches the documented one. */
export function matchesOutput(shown: string, printed: string): boolean {
  if (shown === '') return true
  const parts = normalize(shown)
    .split(/^\.\.\.\n/m)
    .map((part) => part.replace(/[\\^$.*+?()[\]{}|]/g, '\\$&'))
  return new RegExp(`^${parts.join('(?:.*\\n)*')}$`).test(normalize(printed))
}
