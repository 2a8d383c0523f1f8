/**
 * Live data for pages: one event stream (`/v1/follow`) carries all reads that are on screen. It reconnects after an
 * election or restart, and reports the connection state.
 */
import { useEffect, useLayoutEffect, useState } from 'preact/hooks'
import { type FollowedRead, parseEvents } from '../src/api/follow-many.ts'
import { getPreference, onPreferenceChange } from './session.ts'
import { API_ROOT } from './settings.ts'

/** `value` keeps its last value if the agent is unreachable or a later read fails. */
export interface Live<T> {
  value: T | undefined
  /** The resource was not found. */
  missing: boolean
  /** The agent's error message. */
  failure: string | undefined
  /** Fetches the value again. Set only for results that are too large to stream. */
  refresh?: () => void
}

const NOTHING: Live<never> = { value: undefined, missing: false, failure: undefined }

interface Read {
  state: Live<unknown>
  mark: string
  watchers: Set<() => void>
  isTooLarge: boolean
}

/** Reconnect backoff; the last delay repeats. */
const BACKOFF_MS = [200, 500, 1000, 2000]

const reads = new Map<string, Read>()
const connectionWatchers = new Set<() => void>()
let connected = true
let stream: AbortController | undefined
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
  const [, rerender] = useState({})
  useEffect(() => {
    const notify = () => rerender({})
    connectionWatchers.add(notify)
    return () => void connectionWatchers.delete(notify)
  }, [])
  return connected
}

function watch(url: string, notify: () => void): () => void {
  let read = reads.get(url)
  if (read === undefined) {
    read = { state: NOTHING, mark: '', watchers: new Set(), isTooLarge: false }
    reads.set(url, read)
  }
  read.watchers.add(notify)
  schedule()
  return () => {
    read.watchers.delete(notify)
    // Unwatched reads are dropped later, because the next page may need the same ones.
    schedule()
  }
}

/** Batches subscription changes, so that a page's reads share one stream. */
function schedule(): void {
  if (scheduled) return
  scheduled = true
  setTimeout(() => {
    scheduled = false
    for (const [url, read] of reads) if (read.watchers.size === 0) reads.delete(url)
    const wanted = [...reads.keys()].join('\n')
    if (wanted === followed) return
    followed = wanted
    reopen()
  })
}
let followed = ''

function reopen(): void {
  stream?.abort()
  stream = undefined
  if (reads.size === 0) return
  stream = new AbortController()
  void follow(stream.signal)
}

// Reset all reads when the token changes, since it may have different permissions.
let token = getPreference('token')
onPreferenceChange(() => {
  if (getPreference('token') === token) return
  token = getPreference('token')
  for (const read of reads.values()) Object.assign(read, { state: NOTHING, mark: '', isTooLarge: false })
  reopen()
})

async function follow(signal: AbortSignal): Promise<void> {
  for (let failures = 0; !signal.aborted; ) {
    try {
      await followOnce(signal, () => {
        failures = 0
      })
      // The agent closed the stream, because it is stopping or this client was too slow. Resume from the last event ID.
    } catch {
      if (!signal.aborted) setConnected(false)
    }
    if (signal.aborted) return
    await new Promise((done) => setTimeout(done, BACKOFF_MS[Math.min(failures++, BACKOFF_MS.length - 1)]))
  }
}

async function followOnce(signal: AbortSignal, onOpen: () => void): Promise<void> {
  const all = [...reads].filter(([, { isTooLarge }]) => !isTooLarge)
  if (all.length === 0) return new Promise((done) => signal.addEventListener('abort', () => done()))
  const query = all.map(([url]) => `url=${encodeURIComponent(url)}`).join('&')
  const headers: Record<string, string> = { 'Last-Event-ID': all.map(([, { mark }]) => mark).join(',') }
  if (token !== '') headers['X-Consul-Token'] = token
  const response = await fetch(`${API_ROOT}/v1/follow?${query}`, { headers, signal })
  if (!response.ok || response.body === null) throw new Error(await response.text())
  onOpen()
  setConnected(true)
  const reader = response.body.pipeThrough(new TextDecoderStream()).getReader()
  let text = ''
  for (;;) {
    const { value, done } = await reader.read()
    if (done) return
    const { reads, rest } = parseEvents(text + value)
    text = rest
    for (const each of reads) applyEvent(each, all)
  }
}

function applyEvent({ Url, Kind, Body, mark }: FollowedRead, all: readonly (readonly [string, Read])[]): void {
  const marks = mark.split(',')
  for (const [at, [, read]] of all.entries()) read.mark = marks[at] ?? ''
  const read = reads.get(Url)
  if (read === undefined) return
  if (Kind === 'value') read.state = { value: Body, missing: false, failure: undefined }
  else if (Kind === 'not-found') read.state = { value: undefined, missing: true, failure: undefined }
  else if (Kind === 'too-large') {
    read.isTooLarge = true
    void readOnce(Url, read)
    return
  } else read.state = { ...read.state, failure: String(Body) }
  for (const notify of read.watchers) notify()
}

async function readOnce(url: string, read: Read): Promise<void> {
  const refresh = () => void readOnce(url, read)
  try {
    const response = await fetch(API_ROOT + url, { headers: token === '' ? {} : { 'X-Consul-Token': token } })
    if (!response.ok) throw new Error(await response.text())
    read.state = { value: await response.json(), missing: false, failure: undefined, refresh }
  } catch (error) {
    read.state = { ...read.state, failure: String((error as Error).message), refresh }
  }
  for (const notify of read.watchers) notify()
}

function setConnected(value: boolean): void {
  if (connected === value) return
  connected = value
  for (const notify of connectionWatchers) notify()
}
