/** Finds and starts the user's programs: directly, or through the system's shell. Source: Consul's agent/exec. */
import { type ChildProcess, type SpawnOptions, spawn } from 'node:child_process'
import { access, constants, stat } from 'node:fs'
import { delimiter, join, resolve } from 'node:path'
import { promisify } from 'node:util'
import { inheritance } from '../inheritance.ts'
import { isWindows } from './os.ts'
import * as windows from './windows-commands.ts'

export type { CommandLine, Environment } from './windows-commands.ts'

/** A program with its arguments, or a line for the shell: $SHELL, or else /bin/sh or cmd.exe. */
export type Command = readonly string[] | { shell: string }

export const POSIX_SHELL = '/bin/sh'

/** Whether `name` is a path, rather than a name to look up in PATH. */
export const isPath = (name: string) => (isWindows ? /[:\\/]/ : /\//).test(name)

/** @returns the executable file that `name`, a path or a name in PATH, refers to */
export async function findProgram(name: string, env: windows.Environment = process.env): Promise<string | undefined> {
  const candidates = isWindows
    ? windows.programCandidates(name, env)
    : isPath(name)
      ? [name]
      : (env.PATH ?? '').split(delimiter).map((folder) => join(folder, name))
  for (const path of candidates) {
    try {
      // Loading node:fs/promises would take longer than the search.
      await promisify(access)(path, constants.X_OK)
      if (!(await promisify(stat)(path)).isDirectory()) return path
    } catch {
      // Try the next one.
    }
  }
  return undefined
}

export const isProgram = async (name: string) => (await findProgram(name)) !== undefined

/** The program and arguments of a command, before any lookup. */
export function lineOf(command: Command, env: windows.Environment): windows.CommandLine {
  if (!('shell' in command)) return { program: command[0] ?? '', args: command.slice(1) }
  if (isWindows) return windows.shellLine(command.shell, env)
  return { program: env.SHELL || POSIX_SHELL, args: ['-c', command.shell] }
}

/** Does what `execvp` does elsewhere: Node.js knows neither PATHEXT nor batch files. Rejects with ENOENT. */
export async function resolveOnWindows(
  line: windows.CommandLine,
  env: windows.Environment,
): Promise<windows.CommandLine> {
  const found = await findProgram(line.program, env)
  if (found === undefined) throw Object.assign(new Error(`spawn ${line.program} ENOENT`), { code: 'ENOENT' })
  // Absolute, so that Windows does not search again.
  const program = resolve(found)
  return windows.isBatchFile(program) ? windows.batchLine(program, line.args, env) : { ...line, program }
}

/** @returns where to save a script in `folder`, and the command that then runs it */
export function scriptFile(folder: string): { path: string; command: Command } {
  if (isWindows) {
    const { path, args } = windows.scriptFile(folder, process.env)
    return { path, command: args }
  }
  const path = join(folder, 'job')
  return { path, command: { shell: `'${path.replaceAll("'", `'\\''`)}'` } }
}

type Stdio = number | 'ignore' | 'inherit' | 'pipe'

/** Appends the descriptors that this process has inherited, each under its own number. */
export function withInheritedDescriptors(standardStreams: readonly Stdio[]): Stdio[] {
  const stdio = [...standardStreams]
  for (const fd of inheritance().descriptors) {
    while (stdio.length < fd) stdio.push('ignore')
    stdio.push(fd)
  }
  return stdio
}

export interface StartOptions extends Pick<SpawnOptions, 'env' | 'signal'> {
  stdio: Stdio[]
  /** Keeps the terminal's signals from the child. `killTree` needs it. */
  detached?: boolean
}

export function spawnLine(
  { program, args, verbatim }: windows.CommandLine,
  { detached, ...options }: StartOptions,
): ChildProcess {
  if (!isWindows) return spawn(program, args, { ...options, detached, stdio: withInheritedDescriptors(options.stdio) })
  // A detached process has no console, so each of its children would open a window. A hidden console serves instead.
  const argv0 = verbatim && program.includes(' ') ? `"${program}"` : program
  return spawn(program, args, { ...options, argv0, windowsHide: detached, windowsVerbatimArguments: verbatim })
}
