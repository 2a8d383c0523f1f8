/**
 * What this process has inherited from its parent, and owes to the programs that it starts: ignored signals, as under
 * `nohup`, and open descriptors beyond the standard streams. Before any script runs, Node.js resets the signals to
 * their defaults and marks the descriptors close-on-exec, so both have to be reconstructed.
 *
 * Only the `consul` command records them. A program that embeds an agent passes nothing on.
 */
import { attempt } from '../../base/attempt.ts'
import { loadFfi } from './ffi.ts'
import { ownDescriptors } from './own-descriptors.ts'
import { isLinux, isWindows } from './platform/os.ts'

// Not an `import`: every command loads this module (see main/main.ts).
const fs = process.getBuiltinModule('node:fs')

/** The signals that stay ignored, as they do in a Go program. Their numbers are those of Linux. */
const SIGNAL_NUMBERS = { SIGHUP: 1, SIGINT: 2, SIGTSTP: 20 } as const
type IgnorableSignal = keyof typeof SIGNAL_NUMBERS
const IGNORABLE = Object.keys(SIGNAL_NUMBERS) as IgnorableSignal[]

export interface Inheritance {
  ignoredSignals: readonly IgnorableSignal[]
  /** In ascending order. */
  descriptors: readonly number[]
}

/** Set by bin/consul: the decimal mask of ignored signals, from proc_pid_stat(5). */
const MASK_VARIABLE = 'PROCONSUL_IGNORED_SIGNALS'
const bitOf = (signal: IgnorableSignal) => 1 << (SIGNAL_NUMBERS[signal] - 1)

/**
 * The record is global, because a command that runs from a checkout's changed sources has its own copy of this module.
 */
const RECORD = Symbol.for('proconsul.inheritance')
const NOTHING: Inheritance = { ignoredSignals: [], descriptors: [] }

export function inheritance(): Inheritance {
  return Reflect.get(globalThis, RECORD) ?? NOTHING
}

/**
 * Call it before the process has opened a file or listened for SIGHUP.
 * @param startsPrograms whether the descriptors are needed
 */
export function recordInheritance(env: NodeJS.ProcessEnv, startsPrograms: boolean): void {
  if (isWindows) return
  const record: Inheritance = {
    ignoredSignals: findIgnoredSignals(env[MASK_VARIABLE]),
    descriptors: startsPrograms && isLinux ? findDescriptors() : [],
  }
  delete env[MASK_VARIABLE]
  Reflect.set(globalThis, RECORD, record)
}

/** The variables that tell another run of `consul` in this process which signals were ignored. */
function inheritanceVariables(): Record<string, string> {
  return { [MASK_VARIABLE]: String(inheritance().ignoredSignals.reduce((mask, signal) => mask | bitOf(signal), 0)) }
}

const F_SETFD = 2
const SIG_IGN = 1n

/** Lets the descriptors and the ignored signals survive an `execve`. Needs `node:ffi`. */
export function keepInheritanceAcrossExec(): void {
  const { descriptors, ignoredSignals } = inheritance()
  if (descriptors.length === 0 && ignoredSignals.length === 0) return
  const libc = loadFfi()?.dlopen<{
    fcntl(fd: number, command: number, argument: number): number
    signal(signal: number, handler: bigint): void
  }>(null, {
    fcntl: { arguments: ['int32', 'int32', 'int32'], return: 'int32' },
    signal: { arguments: ['int32', 'uint64'], return: 'void' },
  }).functions
  for (const fd of descriptors) libc?.fcntl(fd, F_SETFD, 0)
  for (const signal of ignoredSignals) libc?.signal(SIGNAL_NUMBERS[signal], SIG_IGN)
}

/** Replaces this program with another run of `consul`, which inherits the same. Not on Windows. */
export function execWithInheritance(program: string, argv: string[], env: NodeJS.ProcessEnv): void {
  // execve resets a handled signal, which would end the process until Node.js has started again. An ignored one stays.
  const signatures = { signal: { arguments: ['int32', 'uint64'], return: 'void' } }
  const libc = loadFfi()?.dlopen<{ signal(signal: number, handler: bigint): void }>(null, signatures)
  libc?.functions.signal(process.getBuiltinModule('node:os').constants.signals.SIGUSR1, SIG_IGN)
  keepInheritanceAcrossExec()
  process.execve?.(program, argv, { ...env, ...inheritanceVariables() })
}

/** Keeps inherited descriptors from the programs that this process starts. */
export function withholdInherited(own: ReadonlySet<number>): void {
  const record = inheritance()
  Reflect.set(globalThis, RECORD, { ...record, descriptors: record.descriptors.filter((fd) => !own.has(fd)) })
}

function findIgnoredSignals(mask: string | undefined): IgnorableSignal[] {
  if (mask !== undefined) return IGNORABLE.filter((signal) => Number(mask) & bitOf(signal))
  // The single executable has no launcher.
  return attempt(signalsResetByNode) ?? (looksLikeNohup() ? ['SIGHUP'] : [])
}

/** The layout of `struct sigaction` in glibc and musl on x64. */
const SIGACTION = { bytes: 152, flagsAt: 136 }
const SA_RESTORER = 0x0400_0000

/**
 * Node.js resets only the signals that it finds ignored, and that leaves a trace on x64: the C library adds SA_RESTORER
 * to every action that it sets, whereas `execve` clears all flags. SIGINT has a handler of Node's, which hides the
 * trace.
 * @returns undefined on other systems
 */
function signalsResetByNode(): IgnorableSignal[] | undefined {
  if (process.arch !== 'x64') return undefined
  const libc = loadFfi()?.dlopen<{ sigaction(signal: number, action: bigint, current: Uint8Array): number }>(null, {
    sigaction: { arguments: ['int32', 'pointer', 'pointer'], return: 'int32' },
  }).functions
  if (libc === undefined) return undefined
  const action = Buffer.alloc(SIGACTION.bytes)
  const wasReset = (signal: IgnorableSignal) =>
    libc.sigaction(SIGNAL_NUMBERS[signal], 0n, action) === 0 && action.readInt32LE(SIGACTION.flagsAt) & SA_RESTORER
  return (['SIGHUP', 'SIGTSTP'] as const).filter(wasReset)
}

/** The last resort: the process has a controlling terminal, but its output goes elsewhere, as `nohup` arranges. */
function looksLikeNohup(): boolean {
  const terminal = attempt(() => fs.openSync('/dev/tty', fs.constants.O_RDONLY | fs.constants.O_NONBLOCK))
  if (terminal === undefined) return false
  fs.closeSync(terminal)
  const { isatty } = process.getBuiltinModule('node:tty')
  return !isatty(1) && !isatty(2)
}

interface Descriptor {
  fd: number
  /** A path, or a name such as `pipe:[4026]`. */
  target: string
}

/** So far Node.js has opened only its event loops: anonymous inodes, and pipes of which it holds both ends. */
function findDescriptors(): number[] {
  const open = descriptorsOf('self').filter(
    ({ fd, target }) => fd > 2 && !target.startsWith('anon_inode:') && !ownDescriptors().includes(fd),
  )
  const isWritable = (fd: number) => (fs.lstatSync(`/proc/self/fd/${fd}`).mode & fs.constants.S_IWUSR) !== 0
  const hasBothEnds = ({ fd, target }: Descriptor) =>
    target.startsWith('pipe:') &&
    open.some((other) => other.target === target && isWritable(other.fd) !== isWritable(fd))
  // A parent may pass both ends too, as make does with its jobserver.
  const ofParent = new Set(descriptorsOf(process.ppid, PARENT_DESCRIPTORS_MAX).map(({ target }) => target))
  return open.filter((each) => !hasBothEnds(each) || ofParent.has(each.target)).map(({ fd }) => fd)
}

/** A supervisor may have thousands, and reading each takes a system call. */
const PARENT_DESCRIPTORS_MAX = 64

function descriptorsOf(pid: number | 'self', countMax?: number): Descriptor[] {
  const numbers = (attempt(() => fs.readdirSync(`/proc/${pid}/fd`)) ?? []).map(Number).sort((a, b) => a - b)
  return numbers.slice(0, countMax).flatMap((fd) => {
    // The descriptor that listed the directory is closed by now.
    const target = attempt(() => fs.readlinkSync(`/proc/${pid}/fd/${fd}`))
    return target === undefined ? [] : [{ fd, target }]
  })
}
