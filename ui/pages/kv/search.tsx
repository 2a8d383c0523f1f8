/** Searches the names and values below a folder. The tree may be large, so it is read again only if it has changed. */
import { FileText, Folder } from 'lucide-preact'
import { useMemo, useRef } from 'preact/hooks'
import { LiveValue, NoMatch, RowName, Table, useCommonTexts } from '../../components/kit/index.ts'
import { usePolled } from '../../components/use-request.ts'
import { toDisplayValue } from '../../values.ts'
import { linkToEntry, linkToKey } from '../kv-links.ts'
import { kvAgent } from './agent.ts'
import type { KvProps } from './frame.tsx'
import { isFolder } from './paths.ts'
import { useTexts } from './texts.ts'

const BEFORE_CHARS = 20
const AFTER_CHARS = 80

interface Searched {
  key: string
  /** Empty for a binary value. */
  text: string
  isEmpty: boolean
}

/** @returns undefined without a search text */
export function useSearch(datacenter: string, folder: string, wanted: string) {
  // The signal belongs to one search with one token.
  const last = useRef<{ signal: AbortSignal; version: string; all: Searched[] }>(undefined)
  const request = usePolled(wanted === '' ? undefined : `${datacenter}/${folder}`, async (signal) => {
    const { kv } = kvAgent(datacenter)
    // The index of a listing covers all keys below the folder, but Consul's may stay when a prefix of it is deleted.
    const { value, meta } = await kv.keys(folder, { separator: '/', signal })
    const version = `${meta.index} ${value.length}`
    if (last.current?.signal === signal && last.current.version === version) return last.current.all
    const all: Searched[] = []
    for await (const { Key, Value } of kv.scan(folder, { signal })) {
      const { text, binary } = toDisplayValue(Value)
      all.push({ key: Key, text: binary ? '' : text, isEmpty: Value.length === 0 })
    }
    last.current = { signal, version, all }
    return all
  })
  const pattern = useMemo(() => new RegExp(wanted.replace(/[\\^$.*+?()[\]{}|]/g, '\\$&'), 'i'), [wanted])
  const rows = useMemo(
    () => (request.value ?? []).filter(({ key, text }) => pattern.test(key.slice(folder.length)) || pattern.test(text)),
    [request.value, pattern],
  )
  if (wanted === '') return undefined
  return { request, pattern, rows, count: request.value && ([rows.length, request.value.length] as const) }
}

export function SearchResults(props: KvProps & { search: NonNullable<ReturnType<typeof useSearch>> }) {
  const { datacenter, name, search } = props
  const texts = useTexts()
  const common = useCommonTexts()
  const nameOf = ({ key, isEmpty }: Searched) => (
    <RowName href={(isEmpty ? linkToKey : linkToEntry)(datacenter, key)} icon={isFolder(key) ? Folder : FileText}>
      {key.slice(name.length) || key}
    </RowName>
  )
  return (
    <LiveValue live={search.request}>
      {() => (
        <Table
          label={common.search}
          rows={search.rows}
          keyOf={({ key }) => key}
          empty={<NoMatch />}
          columns={[
            { id: 'Key', header: common.name, sortBy: ({ key }) => key, cell: nameOf },
            { id: 'Value', header: texts.value, cell: ({ text }) => <Excerpt text={text} pattern={search.pattern} /> },
          ]}
        />
      )}
    </LiveValue>
  )
}

/** The part of a value around the match, or else its start. */
function Excerpt({ text, pattern }: { text: string; pattern: RegExp }) {
  const match = pattern.exec(text)
  const from = match?.index ?? 0
  const to = from + (match?.[0].length ?? 0)
  return (
    <div class="kv-excerpt mono truncate">
      {from > BEFORE_CHARS && '…'}
      {text.slice(Math.max(0, from - BEFORE_CHARS), from)}
      {match && <mark>{match[0]}</mark>}
      {text.slice(to, to + AFTER_CHARS)}
    </div>
  )
}
