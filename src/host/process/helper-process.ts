/**
 * Helper processes are further runs of this program, selected by their first argument. In a build, main/built/start.ts
 * loads the helper's module; from the source, that module is the script.
 */
import { existsSync } from 'node:fs'
import { isSea } from 'node:sea'
import { fileURLToPath } from 'node:url'
import { NO_INSPECTOR_FLAG } from './inspector.ts'
import { isLinux } from './platform/os.ts'

/** @param moduleUrl the `import.meta.url` of the module that calls `isHelperProcess` */
export function helperCommand(name: string, moduleUrl: string): [program: string, args: string[]] {
  // The executable contains its flags.
  return isSea() ? [ownFile(), [name]] : [process.execPath, [NO_INSPECTOR_FLAG, fileURLToPath(moduleUrl), name]]
}

/** Runs a command of this program, with the Node.js and the flags that bin/consul has chosen. */
export function ownCommand(args: readonly string[]): [program: string, args: string[]] {
  return isSea() ? [ownFile(), [...args]] : [process.execPath, [...process.execArgv, process.argv[1]!, ...args]]
}

/** Omits the user's NODE_* variables, which are meant for their own programs. */
export function helperEnvironment(): NodeJS.ProcessEnv {
  return Object.fromEntries(Object.entries(process.env).filter(([name]) => !name.startsWith('NODE_')))
}

export function isHelperProcess(name: string, moduleUrl: string): boolean {
  // In a single executable, argv[1] is the executable's path, which may no longer exist.
  return process.argv[2] === name && (isSea() || process.argv[1] === fileURLToPath(moduleUrl))
}

/** On Linux, /proc/self/exe is the running binary even after an upgrade has replaced the file. */
function ownFile(): string {
  const running = '/proc/self/exe'
  return isLinux && existsSync(running) ? running : process.execPath
}
