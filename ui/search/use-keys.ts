/**
 * Finds keys at a bounded cost. One page of key names is read when the search opens, which in most datacenters is all
 * of them. If there are more, each search also looks up the keys that start with its text, and the user may ask for a
 * scan of the rest. Servers without paging list only the folder that the text names, until a scan is requested.
 */
import { useEffect, useMemo, useState } from 'preact/hooks'
import { agentOf, isForbidden, reasonOf } from '../agent.ts'
import { usePreference } from '../session.ts'
import { bestMatches, wordsOf } from './match.ts'

const PAGE_KEYS = 10_000
/** The keys that a lookup by prefix reads. */
const PREFIX_KEYS_MAX = 1000
/** The best matches that a scan keeps. Keys have no list of all matches to link to. */
export const KEY_RESULTS_MAX = 20
const TYPING_PAUSE_MS = 120

export interface KeySearch {
  /** Candidates; not all of them match. */
  keys: readonly string[]
  /** The number of matches among all keys, once a scan has read them. */
  count: number | undefined
  loading: boolean
  failure: string | undefined
  /** Starts a scan of all keys. Undefined if none is left to read, or if one has been started. */
  scan: (() => void) | undefined
  /** The number of keys that a running scan has read. */
  scanned: number | undefined
}

interface FirstPage {
  keys: readonly string[]
  nextAfter: string | undefined
  /** `unpaged`: the servers cannot read pages. `unlisted`: the token may not list the root. */
  kind: 'whole' | 'partial' | 'unpaged' | 'unlisted'
}

interface Found {
  keys: readonly string[]
  done: boolean
  scanned?: number
  count?: number
  failure?: string
}

export function useKeys(datacenter: string, text: string): KeySearch {
  const token = usePreference('token')
  const scope = JSON.stringify([datacenter, token])
  const first = useLoaded<FirstPage>(scope, async (signal, show) => show(await readFirstPage(datacenter, signal)))
  const search = first && first.kind !== 'whole' && text !== '' ? scope + text : undefined
  const [scanOf, setScanOf] = useState<string>()
  const scanning = search !== undefined && scanOf === search

  const byPrefix = useLoaded<Found>(search, async (signal, show) => {
    await new Promise((done) => setTimeout(done, TYPING_PAUSE_MS))
    if (!signal.aborted) show(await lookUp(datacenter, text, first!, signal).catch(failed))
  })
  const scanned = useLoaded<Found>(scanning ? search : undefined, (signal, show) =>
    scanAll(datacenter, text, first!, signal, show).catch((error: unknown) => show(failed(error))),
  )
  const keys = useMemo(
    () => [...new Set([...(byPrefix?.keys ?? []), ...(scanned?.keys ?? []), ...(first?.keys ?? [])])],
    [first, byPrefix, scanned],
  )
  const isScanRunning = scanning && !scanned?.done
  return {
    keys,
    count: scanned?.done ? scanned.count : undefined,
    loading: first === undefined || (search !== undefined && byPrefix === undefined) || isScanRunning,
    failure: scanned?.failure ?? byPrefix?.failure,
    scan: search === undefined || scanning || first?.kind === 'unlisted' ? undefined : () => setScanOf(search),
    scanned: isScanRunning ? (scanned?.scanned ?? 0) : undefined,
  }
}

/** Runs `load` for each defined `id`, and aborts it when that changes. Never returns the result of another `id`. */
function useLoaded<T>(id: string | undefined, load: (signal: AbortSignal, show: (value: T) => void) => Promise<void>) {
  const [state, setState] = useState<{ id: string; value: T }>()
  useEffect(() => {
    if (id === undefined) return
    const controller = new AbortController()
    void load(controller.signal, (value) => controller.signal.aborted || setState({ id, value }))
    return () => controller.abort()
  }, [id])
  return state?.id === id ? state?.value : undefined
}

function failed(error: unknown): Found {
  return isForbidden(error) ? { keys: [], done: true } : { keys: [], done: true, failure: reasonOf(error) }
}

async function readFirstPage(datacenter: string, signal: AbortSignal): Promise<FirstPage> {
  try {
    const { value, nextAfter } = await agentOf(datacenter).kv.keysPage('', { pageSize: PAGE_KEYS, signal })
    return { keys: value, nextAfter, kind: nextAfter === undefined ? 'whole' : 'partial' }
  } catch (error) {
    // Any other cause fails the lookup too, which reports it.
    return { keys: [], nextAfter: undefined, kind: isForbidden(error) ? 'unlisted' : 'unpaged' }
  }
}

async function lookUp(datacenter: string, prefix: string, first: FirstPage, signal: AbortSignal): Promise<Found> {
  // No URL can name such a prefix.
  if (/^\/|(^|\/)\.\.?(\/|$)/.test(prefix)) return { keys: [], done: true }
  const { kv } = agentOf(datacenter)
  const { value } =
    first.kind === 'partial'
      ? await kv.keysPage(prefix, { pageSize: PREFIX_KEYS_MAX, signal })
      : await kv.keys(prefix, { separator: '/', signal })
  return { keys: value, done: true }
}

async function scanAll(
  datacenter: string,
  text: string,
  first: FirstPage,
  signal: AbortSignal,
  show: (found: Found) => void,
): Promise<void> {
  const { kv } = agentOf(datacenter)
  const words = wordsOf(text)
  let keys: string[] = []
  let scanned = first.keys.length
  let { count } = bestMatches(first.keys, words, 0, String)
  let after = first.nextAfter
  for (let done = false; !done;) {
    const page =
      after === undefined
        ? { ...(await kv.keys('', { signal })), nextAfter: undefined }
        : await kv.keysPage('', { pageSize: PAGE_KEYS, after, signal })
    const found = bestMatches([...keys, ...page.value], words, KEY_RESULTS_MAX, String)
    count += found.count - keys.length
    keys = found.best.map(({ item }) => item)
    scanned += page.value.length
    after = page.nextAfter
    done = after === undefined
    show({ keys, scanned, count, done })
  }
}
