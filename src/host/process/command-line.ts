/** Turns a user's command into the command line to spawn, with the wrappers that this system needs. */
import { withShellSetup } from './child-bytes.ts'
import { withOriginalFileLimit } from './open-files.ts'
import { type Command, type CommandLine, type Environment, lineOf, resolveOnWindows } from './platform/commands.ts'
import { isWindows } from './platform/os.ts'

/** On Windows, rejects with ENOENT if the program is missing. Elsewhere `spawnLine` reports that. */
export async function commandLine(
  command: Command,
  env: Environment = process.env,
  ignoredSignals: readonly NodeJS.Signals[] = [],
): Promise<CommandLine> {
  const line = lineOf(command, env)
  if (isWindows) return resolveOnWindows(line, env)
  return lineOf(
    await withOriginalFileLimit(await withShellSetup([line.program, ...line.args], env, ignoredSignals)),
    env,
  )
}
