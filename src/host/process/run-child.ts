/**
 * Starts a program and hears what it prints: both outputs come by one pipe, in the order in which they were written. Who
 * decides that it may run, and what its words mean, are the callers.
 */
import { type ChildProcess, type SpawnOptions, spawn } from 'node:child_process'
import type { Readable } from 'node:stream'
import { inBytes } from './child-bytes.ts'
import { childInput, writeInput } from './child-input.ts'
import { type ChildPipe, outputPipe } from './child-pipes.ts'
import { withUsualOpenFiles } from './open-files.ts'

export interface RunningChild {
  child: ChildProcess
  /** Once it has ended and all that it said was heard. Rejects when it could not be started. */
  ended: Promise<{ code: number | null; signal: NodeJS.Signals | null }>
  /** Hears no more: whoever has inherited its output would keep us waiting. */
  silence(): void
}

export interface ChildOptions extends Pick<SpawnOptions, 'env' | 'detached' | 'signal'> {
  /** What it reads; nothing when not given. */
  input?: string
}

/** Rejects for arguments that no program can be given, such as a byte 0. */
export async function runChild(
  args: readonly string[],
  { input, ...options }: ChildOptions,
  hear: (bytes: Uint8Array) => void,
): Promise<RunningChild> {
  const [program = '', ...rest] = await withUsualOpenFiles(await inBytes(args, options.env))
  const stdin = input === undefined ? undefined : await childInput(input)
  const output = await outputPipe()
  const said = output?.fd ?? 'pipe'
  let child: ChildProcess
  try {
    child = spawn(program, rest, {
      ...options,
      stdio: [stdin?.fd ?? (input === undefined ? 'ignore' : 'pipe'), said, said],
    })
  } catch (error) {
    output?.open().destroy()
    throw error
  } finally {
    // Not awaited: the child may fail before anybody listens.
    void stdin?.close().catch(() => {})
  }
  // Without descriptors for its pipes a child has no streams, and fails with an `error` event.
  const heard =
    output === undefined ? [child.stdout, child.stderr].filter((stream) => stream != null) : [reading(output)]
  for (const stream of heard) stream.on('data', hear)
  if (input !== undefined) writeInput(child.stdin, input)
  const closed = heard.map((stream) => new Promise<void>((done) => void stream.once('close', done)))
  const ended = new Promise<Awaited<RunningChild['ended']>>((done, failed) => {
    child.once('error', failed)
    child.once('exit', (code, signal) => void Promise.all(closed).then(() => done({ code, signal })))
  })
  return {
    child,
    ended,
    silence() {
      for (const stream of heard) stream.destroy()
    },
  }
}

function reading(pipe: ChildPipe): Readable {
  const stream = pipe.open()
  stream.on('error', () => {})
  return stream
}
