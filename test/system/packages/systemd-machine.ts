/**
 * A machine whose PID 1 is this system's systemd. It has its own files (an in-memory overlay), devices, cgroup and
 * loopback network, and starts no unit by itself.
 */
import { execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { promisify } from 'node:util'
import { MOUNT_ROOT, machinesUnavailable, NAMESPACES } from '../docs/machines.ts'

const SYSTEMD = '/lib/systemd/systemd'
const PATH = 'PATH=/usr/sbin:/usr/bin:/sbin:/bin'
const COMMAND_SECONDS_MAX = 120

const BOOT = `${MOUNT_ROOT}
cd root
mount -t tmpfs -o mode=755 none dev
for device in null zero full random urandom tty; do cp -a /dev/$device dev; done
ln -s pts/ptmx dev/ptmx
mount -t sysfs -o ro none sys
mount -t cgroup2 none sys/fs/cgroup
mount --bind -o ro proc/sys proc/sys
rm -rf etc/systemd/system/* usr/lib/systemd/system/*.wants usr/lib/systemd/system-generators usr/sbin/policy-rc.d
ip link set lo up
mkdir old
pivot_root . old
umount --lazy /old
echo "$pid"
exec setpriv --bounding-set=-sys_module,-sys_time,-sys_rawio \\
  env -i container=test ${SYSTEMD} --unit=systemd-journald.service`

export interface SystemdMachine {
  /** The command that runs a program there. */
  enter: string[]
  /** Runs a script as root. @returns its output, with which it also rejects */
  sh(script: string): Promise<string>
  stop(): Promise<void>
}

/** The directory of this process's cgroup, in version 2. */
function ownCgroup(): string | undefined {
  const mount = /^\S+ (\S+) cgroup2 rw/m.exec(readFileSync('/proc/mounts', 'utf8'))?.[1]
  const path = /^0::(.*)/m.exec(readFileSync('/proc/self/cgroup', 'utf8'))?.[1]
  return mount && path && join(mount, path)
}

export function systemdUnavailable(): string | false {
  const isUsable = existsSync(SYSTEMD) && !machinesUnavailable() && ownCgroup() !== undefined
  return !isUsable && 'needs systemd, root, overlays, namespaces and a writable cgroup v2'
}

/** @param shared directories that it can read at the same paths */
export async function bootSystemd(shared: string[]): Promise<SystemdMachine> {
  const run = promisify(execFile)
  const folder = mkdtempSync(join(tmpdir(), 'proconsul-systemd-'))
  const cgroup = mkdtempSync(join(ownCgroup()!, 'proconsul-'))
  const unshare = ['unshare', ...NAMESPACES, '--ipc', '--cgroup', 'sh', '-c', BOOT, folder, 'box', ...shared]
  const inCgroup = 'echo $$ >"$0/cgroup.procs" && exec setpriv --pdeathsig=KILL "$@"'
  const child = spawn('sh', ['-c', inCgroup, cgroup, ...unshare], { stdio: ['ignore', 'pipe', 'pipe'] })
  const bootErrors = text(child.stderr)
  const exited = once(child, 'exit')
  await once(child.stdout, 'readable')
  const pid = Number(String(child.stdout.read() ?? ''))
  const enter = ['nsenter', '--all', `--target=${pid}`, 'env', '-i', PATH]

  async function sh(script: string): Promise<string> {
    const command = [...enter.slice(1), 'timeout', `${COMMAND_SECONDS_MAX}`, 'sh', '-ec', `exec >&2\n${script}`]
    return (await run('nsenter', command)).stderr.trim()
  }
  async function stop(): Promise<void> {
    // PID 1 exits only after all other processes of its namespace.
    if (pid > 0 && child.exitCode === null && child.signalCode === null) process.kill(pid, 'SIGKILL')
    await exited
    await run('find', [cgroup, '-type', 'd', '-delete'])
    rmSync(folder, { recursive: true })
  }

  try {
    await sh('until systemctl is-active systemd-journald; do sleep 0.1; done')
  } catch (error) {
    await stop()
    throw new Error(`systemd did not start: ${await bootErrors}`, { cause: error })
  }
  return { enter, sh, stop }
}
