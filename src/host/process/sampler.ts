/**
 * Profiles this process with V8's sampling profilers through Node's inspector. No port is opened, and nothing runs
 * before the first request. Results are encoded in time slices, so that the event loop is not blocked for long.
 *
 * Measured: starting a CPU profile pauses the process for about 50 ms while V8 enumerates its code; sampling then costs
 * one or two percent. Source: https://chromedevtools.github.io/devtools-protocol (Profiler, HeapProfiler).
 */

import type { Profiler as V8Profiler } from 'node:inspector'
import type { Session } from 'node:inspector/promises'
import { promisify } from 'node:util'
import { gzip } from 'node:zlib'
import { ignoreError } from '../../base/ignore-error.ts'
import { encodePprof, type Frame, type Profile, type ProfileSample } from '../../wire/pprof.ts'
import { threadClock } from '../clock.ts'
import type { ProfileRequest, Profiler } from '../host.ts'
import { sleep } from '../sleep.ts'

/** Go's sampling rates: 100 CPU samples per second, and one heap sample per 512 KiB allocated. */
const CPU_INTERVAL_MICROS = 10_000
const HEAP_INTERVAL_BYTES = 512 * 1024
/** Sampling time of the first heap profile, since V8 samples only new allocations. */
const FIRST_HEAP_MS = 1000
/** Heap sampling stops this long after the last request. */
const IDLE_MS = 30 * 60_000
/** V8's pseudo-function for idle time. */
const IDLE = '(idle)'

const nextTick = (): Promise<void> => new Promise((resolve) => setImmediate(resolve))

export function openSampler(resources: Profiler['resources']): Pick<Profiler, 'take'> {
  let opened: Promise<Session> | undefined
  let cpuBusy = false
  let heapBusy = false
  let sampling: { since: number; idle: NodeJS.Timeout } | undefined

  const session = (): Promise<Session> => {
    opened ??= import('node:inspector/promises').then((inspector) => {
      const fresh = new inspector.Session()
      fresh.connect()
      return fresh
    })
    return opened
  }

  async function cpu({ ms, signal }: ProfileRequest): Promise<Profile> {
    if (cpuBusy) throw new Error('cpu profiling already in use')
    cpuBusy = true
    try {
      const v8 = await session()
      await v8.post('Profiler.enable')
      await v8.post('Profiler.setSamplingInterval', { interval: CPU_INTERVAL_MICROS })
      const unixMs = Date.now()
      await v8.post('Profiler.start')
      await pause(ms, signal)
      const { profile } = await v8.post('Profiler.stop')
      await v8.post('Profiler.disable')
      return { ...cpuProfile(profile), unixMs }
    } finally {
      cpuBusy = false
    }
  }

  async function heap(request: ProfileRequest): Promise<Profile> {
    if (heapBusy) throw new Error('heap profiling already in use')
    heapBusy = true
    try {
      const v8 = await session()
      return await (request.kind === 'allocs' ? allocated(v8, request) : inUse(v8, request))
    } finally {
      heapBusy = false
    }
  }

  /** Profiles the live objects that were allocated since sampling began. */
  async function inUse(v8: Session, { ms, signal, collect }: ProfileRequest): Promise<Profile> {
    if (ms > 0) await stopSampling(v8)
    if (sampling === undefined) {
      await startSampling(v8)
      await pause(ms > 0 ? ms : FIRST_HEAP_MS, signal)
    }
    if (collect) await v8.post('HeapProfiler.collectGarbage')
    const { profile } = await v8.post('HeapProfiler.getSamplingProfile')
    sampling!.idle.refresh()
    return heapProfile(profile, ['inuse_objects', 'inuse_space'], sampling!.since)
  }

  /**
   * Profiles all allocations during an interval. V8 has only one heap sampler, so this resets the samples of `inUse`.
   */
  async function allocated(v8: Session, { ms, signal }: ProfileRequest): Promise<Profile> {
    const wasOn = sampling !== undefined
    await stopSampling(v8)
    const since = Date.now()
    await v8.post('HeapProfiler.startSampling', {
      samplingInterval: HEAP_INTERVAL_BYTES,
      includeObjectsCollectedByMajorGC: true,
      includeObjectsCollectedByMinorGC: true,
    })
    await pause(ms > 0 ? ms : FIRST_HEAP_MS, signal)
    const { profile } = await v8.post('HeapProfiler.stopSampling')
    if (wasOn) await startSampling(v8)
    return heapProfile(profile, ['alloc_objects', 'alloc_space'], since)
  }

  async function startSampling(v8: Session): Promise<void> {
    await v8.post('HeapProfiler.startSampling', { samplingInterval: HEAP_INTERVAL_BYTES })
    const idle = setTimeout(
      () => void stopSampling(v8).catch(ignoreError('the inspector session has ended, and the sampling with it')),
      IDLE_MS,
    ).unref()
    sampling = { since: Date.now(), idle }
  }

  async function stopSampling(v8: Session): Promise<void> {
    if (sampling === undefined) return
    clearTimeout(sampling.idle)
    sampling = undefined
    await v8.post('HeapProfiler.stopSampling')
  }

  return {
    async take(request) {
      const profile =
        request.kind === 'profile'
          ? await cpu(request)
          : request.kind === 'goroutine'
            ? resourceProfile(resources)
            : await heap(request)
      return request.asText ? utf8(profileText(request.kind, profile)) : encodeGzipped(profile)
    },
  }
}

const utf8 = (text: string): Uint8Array => Buffer.from(text)

function resourceProfile(resources: Profiler['resources']): Profile {
  const samples = resources().map(([name, count]) => ({ stack: [{ name, file: '', line: 0 }], values: [count] }))
  const types = [['goroutine', 'count']] as const
  return { types, samples, period: ['goroutine', 'count', 1], unixMs: Date.now(), durationMs: 0 }
}

async function encodeGzipped(profile: Profile): Promise<Uint8Array> {
  const encoding = encodePprof(profile)
  for (;;) {
    const { done, value } = encoding.next()
    if (done) return promisify(gzip)(value)
    await nextTick()
  }
}

/** Go's text format: the sample values, then the frames of each stack. */
function profileText(kind: string, { types, samples }: Profile): string {
  const [first] = types
  const total = samples.reduce((sum, { values }) => sum + values[0]!, 0)
  const stacks = samples.map(({ stack, values }) => {
    const frames = stack.map(({ name, file, line }) => `#\t${name}${file === '' ? '' : `\t${file}:${line}`}`)
    return `${values.join(' ')} @\n${frames.join('\n')}\n`
  })
  return `${kind} profile: total ${total} ${first![0]}\n${stacks.join('\n')}`
}

/** An abort ends the recording early, and is no error. */
const pause = (ms: number, signal: AbortSignal) => sleep(threadClock, ms, signal)

/** Converts V8 call frames to deduplicated pprof frames. */
class Frames {
  readonly #known = new Map<string, Frame>()

  of({ functionName, url, lineNumber, scriptId }: V8Profiler.Profile['nodes'][number]['callFrame']): Frame {
    const key = `${scriptId}:${lineNumber}:${functionName}`
    const known = this.#known.get(key)
    if (known !== undefined) return known
    const file = url.startsWith('file://') ? decodeURI(url.slice('file://'.length)) : url
    const fresh = { name: functionName || '(anonymous)', file, line: lineNumber + 1 }
    this.#known.set(key, fresh)
    return fresh
  }
}

function cpuProfile({ nodes, samples = [], timeDeltas = [], startTime, endTime }: V8Profiler.Profile): Profile {
  const frames = new Frames()
  const parents = new Map<number, number>()
  const byId = new Map(nodes.map((node) => [node.id, node]))
  for (const { id, children = [] } of nodes) for (const child of children) parents.set(child, id)
  const spent = new Map<number, [count: number, micros: number]>()
  for (const [i, id] of samples.entries()) {
    const previous = spent.get(id) ?? [0, 0]
    spent.set(id, [previous[0] + 1, previous[1] + Math.max(0, timeDeltas[i] ?? 0)])
  }
  const profileSamples: ProfileSample[] = []
  for (const [leaf, [count, micros]] of spent) {
    if (byId.get(leaf)?.callFrame.functionName === IDLE) continue
    const stack: Frame[] = []
    // Skip the root node, which is not a function.
    for (let id: number | undefined = leaf; id !== undefined && parents.has(id); id = parents.get(id)) {
      stack.push(frames.of(byId.get(id)!.callFrame))
    }
    profileSamples.push({ stack, values: [count, Math.round(micros * 1000)] })
  }
  const types = [
    ['samples', 'count'],
    ['cpu', 'nanoseconds'],
  ] as const
  const durationMs = (endTime - startTime) / 1000
  return {
    types,
    samples: profileSamples,
    period: ['cpu', 'nanoseconds', CPU_INTERVAL_MICROS * 1000],
    unixMs: 0,
    durationMs,
  }
}

/** As defined by the inspector protocol; Node's types describe an older version. */
interface SampledHeap {
  head: SampledNode
  samples: { nodeId: number }[]
}

interface SampledNode {
  callFrame: V8Profiler.Profile['nodes'][number]['callFrame']
  id: number
  selfSize: number
  children: SampledNode[]
}

function heapProfile(sampled: object, [objects, space]: readonly [string, string], since: number): Profile {
  const { head, samples } = sampled as SampledHeap
  const frames = new Frames()
  const counts = new Map<number, number>()
  for (const { nodeId } of samples) counts.set(nodeId, (counts.get(nodeId) ?? 0) + 1)
  const profileSamples: ProfileSample[] = []
  const pending = head.children.map((node) => ({ node, callers: [] as readonly Frame[] }))
  for (let next = pending.pop(); next !== undefined; next = pending.pop()) {
    const { node, callers } = next
    const stack = [frames.of(node.callFrame), ...callers]
    if (node.selfSize > 0) profileSamples.push({ stack, values: [counts.get(node.id) ?? 1, node.selfSize] })
    for (const child of node.children) pending.push({ node: child, callers: stack })
  }
  const types = [
    [objects, 'count'],
    [space, 'bytes'],
  ] as const
  const unixMs = Date.now()
  return {
    types,
    samples: profileSamples,
    period: ['space', 'bytes', HEAP_INTERVAL_BYTES],
    unixMs,
    durationMs: unixMs - since,
  }
}
