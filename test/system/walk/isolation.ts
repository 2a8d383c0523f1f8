/** Keeps a walk's bridge, firewall rules, host names and processes away from the host, however the walk ends. */

const MARKER = 'PROCONSUL_WALK_ISOLATED'
const UNSHARE = ['unshare', '--net', '--pid', '--fork', '--kill-child', '--mount-proc']
/** The shell stays, since the first process of a PID namespace gets no signals that it does not handle. */
const SET_UP = 'ip link set lo up && mkdir -p /run/netns && mount -t tmpfs tmpfs /run/netns && "$@"; exit $?'

export const isIsolated = (): boolean => process.env[MARKER] !== undefined

/** Starts this program again in namespaces of its own, unless it is there already. */
export function isolateThisProcess(): void {
  if (isIsolated()) return
  const program = [process.execPath, ...process.execArgv, ...process.argv.slice(1)]
  const command = [...UNSHARE, 'sh', '-c', SET_UP, 'sh', ...program]
  process.execve!('/usr/bin/env', ['env', `${MARKER}=1`, ...command], process.env)
}
