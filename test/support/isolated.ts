/** Runs a program that uses fixed ports, or that may leave processes behind. */
import { runCommand } from './process.ts'

export const IS_ROOT = process.getuid?.() === 0

const UNSHARE_ARGS = [
  ...(IS_ROOT ? [] : ['--map-root-user']),
  ...['--net', '--pid', '--fork', '--kill-child', '--mount-proc'],
  ...['sh', '-c', 'ip link set lo up && exec "$@"', 'sh'],
]

/** The command's network has only loopback. When it exits or times out, every process that it started is killed. */
export function runIsolated(
  commandLine: string[],
  options: { cwd: string; env: Record<string, string>; timeoutMs?: number },
): ReturnType<typeof runCommand> {
  const { cwd, env, timeoutMs = 0 } = options
  // `unshare` ignores the SIGTERM with which `runCommand` would end it.
  const deadline = ['--foreground', '--signal=KILL', `${timeoutMs / 1000}s`]
  return runCommand([...deadline, 'unshare', ...UNSHARE_ARGS, ...commandLine], { command: 'timeout', cwd, env })
}
