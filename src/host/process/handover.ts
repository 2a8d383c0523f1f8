/**
 * Replaces the program of this process, and passes sockets and state to the next one. The state is in an anonymous file
 * in memory (memfd_create(2)), and the environment has only the number of its descriptor.
 */
import { closeSync, fstatSync, readFileSync, readSync, writeFileSync } from 'node:fs'
import { constants } from 'node:os'
import { setImmediate } from 'node:timers/promises'
import { deserialize } from 'node:v8'
import { attempt } from '../../base/attempt.ts'
import type { CarriedState } from '../../base/carry-over.ts'
import { type KeptSockets, receiveSockets } from '../net/kept-sockets.ts'
import { LIBC_REQUIREMENT, loadLibc } from '../net/libc.ts'
import { loadFfi } from './ffi.ts'
import { encodeHandover } from './handover-encoding.ts'
import { execWithInheritance, withholdInherited } from './inheritance.ts'

/** A change to `Handover` that an earlier program would misread needs the next number. */
export const HANDOVER_FORMAT = 1

interface Handover {
  state: CarriedState
  sockets: KeptSockets
  /** Child processes that have not been waited for. */
  children: number[]
}

const F_SETFD = 2
const FD_CLOEXEC = 1
const MFD_CLOEXEC = 1
const WNOHANG = 1
const SIG_DFL = 0n
const REAP_INTERVAL_MS = 1_000

interface Functions {
  memfd_create(name: Uint8Array, flags: number): number
  signal(signal: number, handler: bigint): void
  waitpid(pid: number, status: bigint, options: number): number
}

function loadFunctions(): Functions | undefined {
  return loadFfi()?.dlopen<Functions>(null, {
    memfd_create: { arguments: ['pointer', 'uint32'], return: 'int32' },
    signal: { arguments: ['int32', 'uint64'], return: 'void' },
    waitpid: { arguments: ['int32', 'pointer', 'int32'], return: 'int32' },
  }).functions
}

function createFile(): number {
  const fd = loadFunctions()?.memfd_create(Buffer.from('handover\0'), MFD_CLOEXEC) ?? -1
  if (fd < 0) throw new Error('memfd_create failed: the system forbids it, or too many files are open')
  return fd
}

/** @throws Error if this process can neither make nor receive a handover */
export function checkHandover(): void {
  if (process.execve === undefined || loadLibc() === undefined)
    throw new Error(`keeping its sockets open needs ${LIBC_REQUIREMENT}`)
  closeSync(createFile())
}

/**
 * Call before `handOver`, since a signal that Node.js has caught but not yet emitted would be lost. Those are emitted
 * before it resolves, and later ones end the process.
 */
export async function flushSignals(signals: readonly NodeJS.Signals[]): Promise<void> {
  for (const name of signals) loadFunctions()?.signal(constants.signals[name], SIG_DFL)
  // The event loop polls between two immediates.
  await setImmediate()
  await setImmediate()
}

/** Does not return. */
export function handOver(program: string, args: string[], state: CarriedState, sockets: KeptSockets): void {
  const listed = attempt(() => readFileSync(`/proc/self/task/${process.pid}/children`, 'latin1')) ?? ''
  const children = listed.split(' ').filter(Boolean).map(Number)
  const file = createFile()
  writeFileSync(file, encodeHandover({ state, sockets, children } satisfies Handover))
  for (const fd of [file, ...descriptorsOf(sockets)]) loadLibc()?.fcntl(fd, F_SETFD, 0)
  execWithInheritance(program, [program, ...args], { ...process.env, PROCONSUL_HANDOVER_FD: String(file) })
}

/** Call it before a child process is started, which would inherit the sockets. */
export function receiveHandover(env: NodeJS.ProcessEnv): CarriedState {
  const file = Number(env.PROCONSUL_HANDOVER_FD)
  delete env.PROCONSUL_HANDOVER_FD
  const bytes = Buffer.alloc(fstatSync(file).size)
  readSync(file, bytes, 0, bytes.length, 0)
  closeSync(file)
  const { state, sockets, children }: Handover = deserialize(bytes)
  withholdInherited(new Set([file, ...descriptorsOf(sockets)]))
  for (const fd of descriptorsOf(sockets)) loadLibc()?.fcntl(fd, F_SETFD, FD_CLOEXEC)
  receiveSockets(sockets)
  if (children.length > 0) reap(loadFunctions()!, children)
  return state
}

function descriptorsOf({ listeners, connections }: KeptSockets): number[] {
  return [...listeners, ...connections].map(({ fd }) => fd)
}

/** Node.js waits only for the children that it has started itself. */
function reap(libc: Functions, children: readonly number[]): void {
  const running = children.filter((pid) => libc.waitpid(pid, 0n, WNOHANG) === 0)
  if (running.length > 0) setTimeout(() => reap(libc, running), REAP_INTERVAL_MS).unref()
}
