/**
 * Debian machines for the guides. Each has its own root file system (an in-memory overlay of this machine's), hostname,
 * processes and network. They and the reader's workstation share a bridge that has no route to anywhere else.
 *
 * There is no systemd or SSH server: small scripts replace `systemctl`, `journalctl`, `sudo`, `ssh` and `scp`.
 */
import { type ChildProcess, execFileSync, spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { debianPackageOf } from '../../../scripts/package/deb.ts'
import { serviceFiles } from '../../../scripts/package/linux/description.ts'
import { PROCONSUL_MARK } from '../../../src/tools/as-user/program.ts'
import { CONSUL, ROOT } from '../../support/process.ts'
import { PROGRAMS } from '../../support/programs.ts'

/** The machines of the guides. */
export const ADDRESSES = {
  'server-1': '10.0.0.11',
  'server-2': '10.0.0.12',
  'server-3': '10.0.0.13',
  'web-1': '10.0.0.21',
}
export const WORKSTATION = '10.0.1.2'
/** A second address of the workstation, outside of the networks that the guides trust. */
export const STRANGER = '10.0.2.2'

/** Mounts a machine's files at `root`. Arguments: an empty directory, the hostname, and directories to share. */
export const MOUNT_ROOT = `set -e
read pid rest </proc/self/stat
mount -t tmpfs none "$0"
cd "$0"
mkdir changes work root
mount -t overlay overlay -o lowerdir=/,upperdir=changes,workdir=work root
mount -t proc proc root/proc
mount -t tmpfs none root/run
mount --rbind /dev root/dev
hostname "$1"
shift
for shared; do
  [ -d "$shared" ] || continue
  shared=$(realpath "$shared")
  mkdir -p "root$shared"
  parent=$shared
  while parent=\${parent%/*}; [ -n "$parent" ]; do
    # A parent may be in a directory that is already shared, and so read-only.
    find "root$parent" -maxdepth 0 ! -perm -111 -exec chmod a+x {} +
  done
  mount --bind -o ro "$shared" "root$shared"
done
rm -rf root/etc/resolv.conf root/etc/apt/sources.list* root/var/lib/man-db/auto-update
echo 'nameserver 127.0.0.1' >root/etc/resolv.conf`
/** The machine exists until stdin is closed. */
const BOOT = `${MOUNT_ROOT}
echo "$pid"
# Not the last command, which the shell would exec: as PID 1, it must stay to reap orphans.
cat
exit`
export const NAMESPACES = ['--mount', '--net', '--uts', '--pid', '--fork', '--kill-child']

/** The workstation keeps this machine's files, except for its resolver's. */
const BOOT_WORKSTATION = `set -e
mount --bind "$0/hosts" /etc/hosts
[ ! -e /etc/resolv.conf ] || mount --bind "$0/resolv.conf" /etc/resolv.conf
ip link set lo up
ip link add lan address 02:00:00:00:00:fe type bridge
ip addr add ${WORKSTATION}/16 dev lan
ip addr add ${STRANGER}/16 dev lan
ip link set lan up
echo $$
exec cat`

/** @returns why there can be no machines here, or false */
export function machinesUnavailable(): string | false {
  const folder = mkdtempSync(join(tmpdir(), 'proconsul-machine-'))
  const boots = spawnSync('unshare', [...NAMESPACES, 'sh', '-c', BOOT, folder, 'probe'], { input: '' }).status === 0
  rmSync(folder, { recursive: true })
  const links = 'ip link add lan type bridge && ip link add veth0 type veth peer name veth1'
  const isReadable = [CONSUL, process.execPath].every((path) => statSync(path).mode & 0o004)
  return (
    !(boots && isReadable && spawnSync('unshare', ['--net', 'sh', '-c', links]).status === 0) &&
    'needs root, overlays, namespaces and bridges, and a checkout that all users may read'
  )
}

export interface Machines {
  /** The reader's working directory. */
  home: string
  /** The command that runs a program on a machine, or on `workstation`. */
  on(name: string): [string, ...string[]]
  /** Ends all their processes, and deletes their files. */
  stop(): Promise<void>
}

/** @param addresses by hostname, in 10.0.0.0/24 */
export async function startMachines(addresses: Record<string, string>): Promise<Machines> {
  const folder = mkdtempSync(join(tmpdir(), 'proconsul-machines-'))
  const [home, bin] = [join(folder, 'home'), join(folder, 'bin')]
  for (const each of [home, bin]) mkdirSync(each)
  const holders: { child: ChildProcess; closed: Promise<unknown> }[] = []
  const commands = new Map<string, [string, ...string[]]>()
  const on = (name: string) => commands.get(name)!
  const sh = (name: string, script: string, input = '') =>
    execFileSync(on(name)[0], [...on(name).slice(1), 'sh', '-ec', script], { input })

  /** @returns the ID of a process in the new namespaces */
  async function boot(args: string[]): Promise<string> {
    const child = spawn('unshare', args, { stdio: ['pipe', 'pipe', 'inherit'] })
    holders.push({ child, closed: once(child, 'close') })
    await once(child.stdout, 'readable')
    const pid = String(child.stdout.read() ?? '').trim()
    child.stdout.resume()
    if (pid === '') throw new Error('a machine did not start')
    return pid
  }
  async function stop(): Promise<void> {
    for (const { child } of holders) child.stdin!.end()
    await Promise.all(holders.map(({ closed }) => closed))
    rmSync(folder, { recursive: true, force: true })
  }

  try {
    const hosts = Object.entries({ localhost: '127.0.0.1', ...addresses }).map(([name, ip]) => `${ip} ${name}\n`)
    writeFileSync(join(folder, 'hosts'), hosts.join(''))
    writeFileSync(join(folder, 'resolv.conf'), 'nameserver 127.0.0.1\n')
    const workstation = await boot(['--mount', '--net', 'sh', '-c', BOOT_WORKSTATION, folder])
    const path = `PATH=${bin}:${join(ROOT, 'bin')}:${process.env.PATH}`
    commands.set('workstation', ['nsenter', '-t', workstation, '--mount', '--net', 'env', '-C', home, path])

    for (const [name, address] of Object.entries(addresses)) {
      const disk = join(folder, name)
      mkdirSync(disk)
      const pid = await boot([...NAMESPACES, 'sh', '-c', BOOT, disk, name, ROOT, PROGRAMS])
      const enter = ['-t', pid, '--mount', '--net', '--uts', '--pid', 'chroot', join(disk, 'root')]
      const login = ['env', '-i', '-C', '/root', 'PATH=/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin']
      commands.set(name, ['nsenter', ...enter, ...login])
      writeFileSync(join(bin, `on-${name}`), `#!/bin/sh\numask 022\nexec ${on(name).join(' ')} "$@"\n`, { mode: 0o755 })
      sh('workstation', `ip link add ${name} type veth peer name eth0 netns ${pid}; ip link set ${name} master lan up`)
      sh(name, `ip link set lo up; ip addr add ${address}/24 dev eth0; ip link set eth0 up`)
      sh(name, 'ip route add 10.0.0.0/16 dev eth0')
      for (const [tool, script] of Object.entries(MACHINE_TOOLS))
        sh(name, `cat >/usr/local/bin/${tool}; chmod 755 /usr/local/bin/${tool}`, script)
    }
    for (const [tool, script] of Object.entries(WORKSTATION_TOOLS))
      writeFileSync(join(bin, tool), script, { mode: 0o755 })
  } catch (error) {
    await stop()
    throw error
  }
  return { home, on, stop }
}

const MACHINE_TOOLS = {
  systemctl: readFileSync(join(import.meta.dirname, 'systemctl.sh'), 'utf8'),
  journalctl: '#!/bin/sh\nexec cat /var/log/consul.log\n',
  sudo: '#!/bin/sh\nexec "$@"\n',
}

const WORKSTATION_TOOLS = {
  ssh: '#!/bin/sh\nname=$1\nshift\nexec "on-$name" sh -c "$*"\n',
  scp: `#!/bin/sh\nexec ssh "$(echo "$2" | cut -d: -f1)" "cat >$1" <"$1"\n`,
}

/**
 * The package to install: PROCONSUL_DEB, or else one with the real package's unit and scripts that runs this checkout,
 * since building the executable is slow.
 */
export function debianPackage(): Buffer {
  if (process.env.PROCONSUL_DEB) return readFileSync(process.env.PROCONSUL_DEB)
  return debianPackageRunning(CONSUL)
}

/** A script that stands in for the executable, and is recognized as Proconsul. */
export const launcherOf = (command: string) => `#!/bin/sh\n# ${PROCONSUL_MARK}\nexec '${command}' "$@"\n`

/** A package with the real one's unit and scripts, whose `consul` runs the given command. */
export function debianPackageRunning(command: string): Buffer {
  return debianPackageOf(serviceFiles(launcherOf(command)), { Version: '0' })
}
