/**
 * Live data for pages. The tab subscribes to all reads that are on screen, and the hub (live/hub.ts) follows them
 * through elections and restarts.
 */
import { useLayoutEffect, useState } from 'preact/hooks'
import type { FollowedRead } from '../src/api/watching/follow-many.ts'
import { openChannel } from './live/channel.ts'
import type { HubMessage } from './live/hub.ts'
import { getPreference, onPreferenceChange } from './session.ts'
import { API_ROOT } from './settings.ts'

/** `value` keeps its last value if the agent is unreachable or a later read fails, unless access is denied. */
export interface Live<T> {
  value: T | undefined
  /** The resource was not found. */
  missing: boolean
  /** The agent's error message. */
  failure: string | undefined
  /** The token is invalid, or lacks the permission. */
  forbidden?: boolean
  /** ACLs removed some results. The agent does not reveal this to the anonymous token. */
  filtered?: boolean
  /** When the value was last known to be current. Unset from its arrival until it is first not followed. */
  currentAt?: number
  /** Fetches the value again. Set only for results that are too large to stream. */
  refresh?: () => void
}

const NOTHING: Live<never> = { value: undefined, missing: false, failure: undefined }
/** The texts by which Consul's clients recognize a 403. A stream's events have no status. */
const FORBIDDEN = /Permission denied|ACL not found/

interface Read {
  state: Live<unknown>
  watchers: Set<() => void>
  /** The pending request for a result that is too large to stream. */
  download?: AbortController
}

const reads = new Map<string, Read>()
const connectionWatchers = new Set<() => void>()
const failureWatchers = new Set<() => void>()
const subscribe = openChannel(receive)
let token = getPreference('token')
let connected = true
let scheduled = false

/** @param url an API read such as `/v1/catalog/nodes?dc=dc1`, or undefined to read nothing */
export function useLive<T>(url: string | undefined): Live<T> {
  const [, rerender] = useState({})
  // Subscribe before the page is painted.
  useLayoutEffect(() => (url === undefined ? undefined : watch(url, () => rerender({}))), [url])
  return ((url === undefined ? undefined : reads.get(url)?.state) ?? NOTHING) as Live<T>
}

/** Whether the stream to the agent is connected. */
export function useConnected(): boolean {
  useNotified(connectionWatchers)
  return connected
}

/** The oldest of the reads on screen that keep a value although they fail. */
export function useOldestFailed(): Live<unknown> | undefined {
  useNotified(failureWatchers)
  const failing = [...reads.values()].map(({ state }) => state).filter(isOutdated)
  return failing.sort((a, b) => a.currentAt! - b.currentAt!)[0]
}

const isOutdated = ({ failure, currentAt }: Live<unknown>) => failure !== undefined && currentAt !== undefined

function useNotified(watchers: Set<() => void>): void {
  const [, rerender] = useState({})
  useLayoutEffect(() => {
    const notify = () => rerender({})
    watchers.add(notify)
    return () => void watchers.delete(notify)
  }, [])
}

function watch(url: string, notify: () => void): () => void {
  const read = reads.get(url) ?? { state: NOTHING, watchers: new Set() }
  reads.set(url, read)
  read.watchers.add(notify)
  schedule()
  return () => {
    read.watchers.delete(notify)
    // Unwatched reads are dropped later, because the next page may need the same ones.
    schedule()
  }
}

/** Batches subscription changes, so that a page's reads open one stream. */
function schedule(): void {
  if (scheduled) return
  scheduled = true
  setTimeout(() => {
    scheduled = false
    for (const [url, read] of reads) {
      if (read.watchers.size > 0) continue
      read.download?.abort()
      reads.delete(url)
      update(read, NOTHING)
    }
    resubscribe()
  })
}

/** A hidden or closing tab reads nothing, and catches up when it is shown. */
function resubscribe(): void {
  if (document.hidden) dateReads()
  subscribe({ token, urls: document.hidden ? [] : [...reads.keys()] })
}
document.addEventListener('visibilitychange', resubscribe)

// Another token has other permissions, so nothing that was read or requested with the previous one may be shown.
onPreferenceChange(() => {
  if (getPreference('token') === token) return
  token = getPreference('token')
  for (const read of reads.values()) {
    read.download?.abort()
    update(read, NOTHING)
  }
  resubscribe()
})

function receive(message: HubMessage): void {
  if (message.kind === 'connection') {
    if (connected === message.connected) return
    connected = message.connected
    if (!connected) dateReads()
    for (const notify of connectionWatchers) notify()
    return
  }
  const read = reads.get(message.result.Url)
  if (read !== undefined && message.token === token) apply(read, message.result)
}

function apply(read: Read, { Url, Kind, Body, Filtered }: FollowedRead): void {
  read.download?.abort()
  if (Kind === 'value') update(read, { ...NOTHING, value: Body, filtered: Filtered === true })
  else if (Kind === 'not-found') update(read, { ...NOTHING, missing: true, filtered: Filtered === true })
  else if (Kind === 'too-large') void download(Url, read)
  else update(read, failed(read, String(Body)))
}

async function download(url: string, read: Read): Promise<void> {
  read.download?.abort()
  read.download = new AbortController()
  const { signal } = read.download
  let state: Live<unknown>
  try {
    const response = await fetch(API_ROOT + url, { headers: token === '' ? {} : { 'X-Consul-Token': token }, signal })
    const filtered = response.headers.has('X-Consul-Results-Filtered-By-ACLs')
    if (response.status === 404) state = { ...NOTHING, missing: true, filtered }
    else if (response.ok) state = { ...NOTHING, value: await response.json(), filtered }
    else state = failed(read, await response.text())
  } catch (error) {
    state = failed(read, (error as Error).message)
  }
  if (!signal.aborted) update(read, { ...dated(state), refresh: () => void download(url, read) })
}

function failed({ state }: Read, failure: string): Live<unknown> {
  return FORBIDDEN.test(failure)
    ? { ...NOTHING, failure, forbidden: true }
    : { ...dated(state), failure, forbidden: false }
}

/** Records the time from which a result is not followed. */
function dated(state: Live<unknown>): Live<unknown> {
  const hasResult = state.value !== undefined || state.missing
  return hasResult ? { currentAt: Date.now(), ...state } : state
}

function dateReads(): void {
  for (const read of reads.values()) read.state = dated(read.state)
}

function update(read: Read, state: Live<unknown>): void {
  const wasOutdated = isOutdated(read.state)
  read.state = state
  if (wasOutdated || isOutdated(state)) for (const notify of failureWatchers) notify()
  for (const notify of read.watchers) notify()
}
