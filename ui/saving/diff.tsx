/** Shows the difference between two texts. The diff algorithm is loaded on first use. */
import { useEffect, useMemo, useState } from 'preact/hooks'
import { Button, Loading } from '../components/kit/index.ts'
import type { Line } from './changes.ts'
import { useTexts } from './texts.ts'

type Changes = typeof import('./changes.ts')

/** Rows that are rendered at first, and with each click. */
const ROWS_STEP = 500
const ENDINGS: Readonly<Record<string, string>> = { '\n': 'LF', '\r\n': 'CRLF', '\r': 'CR' }

let loaded: Changes | undefined

/** @returns undefined while loading, and null if the agent is unreachable */
export function useChanges(): Changes | null | undefined {
  const [changes, setChanges] = useState<Changes | null | undefined>(loaded)
  useEffect(() => {
    import('./changes.ts').then(
      (module) => {
        loaded = module
        setChanges(module)
      },
      () => setChanges(null),
    )
  }, [])
  return changes
}

/** @param label the accessible name */
export function Diff({ before, after, label }: { before: string; after: string; label?: string }) {
  const texts = useTexts()
  const changes = useChanges()
  const [limit, setLimit] = useState(ROWS_STEP)
  const rows = useMemo(() => changes?.diffRows(before, after), [changes, before, after])
  if (changes === null) return <pre class="diff-plain">{[before, after].join('\n\n→\n\n')}</pre>
  if (rows === undefined) return <Loading />
  if (rows.length === 0) return <p class="quiet">{texts.same}</p>
  return (
    // biome-ignore lint/a11y/noNoninteractiveTabindex: a scrolling area must be reachable by keyboard
    <figure class="diff" aria-label={label} tabIndex={0}>
      {rows.slice(0, limit).map((row, at) =>
        row.kind === 'skipped' ? (
          <div key={at} class="diff-skipped">
            {texts.skipped(row.count)}
          </div>
        ) : (
          <DiffLine key={at} line={row} />
        ),
      )}
      {rows.length > limit && (
        <div class="diff-skipped">
          <Button small onClick={() => setLimit(limit + ROWS_STEP)}>
            {texts.showAll(Math.min(ROWS_STEP, rows.length - limit))}
          </Button>
        </div>
      )}
    </figure>
  )
}

function DiffLine({ line: { kind, before, after, parts, ending } }: { line: Line }) {
  const texts = useTexts.current()
  const Text = kind === 'added' ? 'ins' : kind === 'removed' ? 'del' : 'span'
  return (
    <div class={`diff-line diff-${kind}`}>
      <span class="diff-number" aria-hidden="true" data-number={before} />
      <span class="diff-number" aria-hidden="true" data-number={after} />
      {kind !== 'same' && <span class="unseen">{texts[kind]} </span>}
      <Text class="diff-text">
        {parts.map(({ text, isChanged }, at) => (isChanged ? <mark key={at}>{text}</mark> : text))}
        {ending !== undefined && <mark class="diff-ending">{ENDINGS[ending] ?? texts.noNewline}</mark>}
      </Text>
    </div>
  )
}
