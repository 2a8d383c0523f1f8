/**
 * Node side of `consul exec`. The event names a session. The job and its results (acknowledgement, output, exit code)
 * are KV entries under that session's prefix, locked by it so that they are deleted with it. Runs only if
 * `disable_remote_exec` is false. Source: Consul's agent/remote_exec.go.
 */

import type { CarryOver } from '../../base/carry-over.ts'
import { messageOf } from '../../base/message-of.ts'
import { NANOS_PER_MS } from '../../base/text/units.ts'
import type { Drainable, Host, Program } from '../../host/host.ts'
import { EXEC_OPERATION } from '../../model/acl/denials.ts'
import type { Caller } from '../../model/rpc.ts'
import { recordingDenials } from '../acl/denials/own-calls.ts'
import type { RuntimeConfig } from '../config/runtime.ts'

/** Output is uploaded in chunks of at most this size, or after this long without new output. */
const CHUNK_BYTES = 4096
const FLUSH_DELAY_MS = 500
/** Maximum buffered output. Further output is dropped, because there is no backpressure on the program. */
const BUFFERED_BYTES_MAX = 16 << 20
const WAIT_MS_MIN = 100
/** Events that wait for the next program of a restart. Further ones are dropped, as if gossip had lost them. */
const POSTPONED_MAX = 64

export interface RemoteExecDeps {
  config: Pick<RuntimeConfig, 'datacenter' | 'nodeName' | 'disableRemoteExec'>
  host: Pick<Host, 'now' | 'wake' | 'run' | 'log' | 'denials'>
  caller: Pick<Caller, 'call'>
  /** The agent's own token. */
  token(): string
  carryOver: Pick<CarryOver, 'keep'>
  /** Whether one of the jobs has requested the restart that is being prepared, and so cannot finish before it. */
  isRestartedByJob(): boolean
}

/** A restart waits for the running jobs, and leaves those that arrive meanwhile to the next program. */
export interface RemoteExec extends Required<Omit<Drainable, 'drain'>> {
  /** Handles a remote exec event. */
  receive(payload: Uint8Array | null): void
  /** Kills the running jobs. */
  stop(): void
}

interface Job {
  program: Program
  /** A heartbeat is sent after this long without output. */
  waitMs: number
}

export function makeRemoteExec(deps: RemoteExecDeps): RemoteExec {
  const { config, host, carryOver, isRestartedByJob } = deps
  const { log } = host
  const abort = new AbortController()
  let running = 0
  /** The events' payloads; undefined unless a restart is about to happen. */
  let postponed: (Uint8Array | null)[] | undefined

  function receive(payload: Uint8Array | null): void {
    if (postponed !== undefined) {
      if (postponed.length < POSTPONED_MAX) postponed.push(payload)
      return
    }
    let event: { Prefix?: unknown; Session?: unknown }
    try {
      event = JSON.parse(Buffer.from(payload ?? []).toString()) as typeof event
    } catch (error) {
      log.error('failed to decode remote exec event', { error: messageOf(error) })
      return
    }
    const { Prefix, Session } = event
    if (typeof Prefix !== 'string' || typeof Session !== 'string' || Session === '') {
      log.error('failed to decode remote exec event', { error: 'missing session' })
      return
    }
    running += 1
    // Each job has a folder of its own, so only a rule for all of them lasts.
    const call = recordingDenials(deps.caller.call, host.denials, {
      operation: EXEC_OPERATION,
      writtenPrefix: `${Prefix}/`,
    })
    const perform = jobRunner({ ...deps, caller: { call } }, abort.signal)
    perform(`${Prefix}/${Session}`, Session)
      .catch((error: unknown) => log.error('remote exec job failed', { error: messageOf(error) }))
      .finally(() => running--)
  }

  function resume(payloads = postponed ?? []): void {
    postponed = undefined
    for (const payload of payloads) receive(payload)
  }

  const handed = carryOver.keep('remote-exec', () => postponed ?? [])
  if (!config.disableRemoteExec) resume(handed)
  return {
    receive,
    prepare() {
      if (running > (isRestartedByJob() ? 1 : 0)) return 'a job of consul exec has not finished'
      postponed ??= []
      return undefined
    },
    cancel: () => resume(),
    stop() {
      postponed = undefined
      abort.abort()
    },
  }
}

/** @returns a function that runs the job in a folder of the KV store, and writes its results there */
function jobRunner({ config, host, caller, token }: RemoteExecDeps, signal: AbortSignal) {
  const { log } = host

  async function perform(folder: string, session: string): Promise<void> {
    const job = await fetchJob(`${folder}/job`)
    if (job === undefined) return
    const write = (name: string, value: Uint8Array | null) =>
      writeKey(`${folder}/${config.nodeName}/${name}`, session, value)
    await write('ack', null)
    log.info('remote exec script', { script: job.program.kind === 'command' ? job.program.command : job.program.kind })
    const code = await run(job, write)
    await write('exit', Buffer.from(String(code)))
  }

  /** Tries a stale read first, then the leader if the job has not replicated yet. */
  async function fetchJob(key: string): Promise<Job | undefined> {
    for (const AllowStale of [true, false]) {
      const { Entries } = await caller.call('KVS.Get', {
        Datacenter: config.datacenter,
        Key: key,
        Token: token(),
        AllowStale,
      })
      const value = Entries?.[0]?.Value
      if (value) return readJob(value)
    }
    log.debug('remote exec aborted, job spec missing')
    return undefined
  }

  async function writeKey(key: string, session: string, value: Uint8Array | null): Promise<void> {
    const DirEnt = { Key: key, Value: value, Session: session, Flags: 0n, LockIndex: 0, CreateIndex: 0, ModifyIndex: 0 }
    const args = { Datacenter: config.datacenter, Op: 'lock', DirEnt, Token: token() } as const
    if (!(await caller.call('KVS.Apply', args))) throw new Error(`write failed: ${key}`)
  }

  async function run({ program, waitMs }: Job, write: (name: string, value: Uint8Array | null) => Promise<void>) {
    let buffered: Uint8Array[] = []
    let bytes = 0
    let changed = () => {}
    let ended = false
    const exitCode = host
      .run(
        program,
        (chunk) => {
          if (bytes + chunk.length > BUFFERED_BYTES_MAX) return
          buffered.push(chunk)
          bytes += chunk.length
          changed()
        },
        signal,
      )
      .finally(() => {
        ended = true
        changed()
      })
    /**
     * Waits for output or exit.
     * @returns false on timeout
     */
    const change = (ms: number) =>
      new Promise<boolean>((done) => {
        const cancel = host.wake(host.now() + ms, () => done(false))
        changed = () => {
          cancel()
          done(true)
        }
      })
    for (let n = 0; !ended || bytes > 0;) {
      const name = () => `out/${(n++).toString(16).padStart(5, '0')}`
      if (bytes === 0) {
        if (!(await change(waitMs)) && !ended) await write(name(), null)
        continue
      }
      // Batch output that follows shortly.
      while (bytes < CHUNK_BYTES && !ended && (await change(FLUSH_DELAY_MS)));
      const all = Buffer.concat(buffered)
      buffered = []
      bytes = 0
      for (let at = 0; at < all.length; at += CHUNK_BYTES) await write(name(), all.subarray(at, at + CHUNK_BYTES))
    }
    return exitCode
  }

  return perform
}

/** @throws if the job specification is invalid */
function readJob(bytes: Uint8Array): Job {
  const spec = JSON.parse(Buffer.from(bytes).toString()) as {
    Command?: string
    Args?: string[]
    Script?: string
    Wait?: number
  }
  const { Command = '', Args, Script = '', Wait = 0 } = spec
  const waitMs = Math.max(WAIT_MS_MIN, Number(Wait) / NANOS_PER_MS)
  if (Args?.length) return { program: { kind: 'args', args: Args.map(String) }, waitMs }
  if (Script !== '') return { program: { kind: 'script', bytes: Buffer.from(Script, 'base64') }, waitMs }
  return { program: { kind: 'command', command: String(Command) }, waitMs }
}
