/**
 * Chooses the program behind each command, so that scripts written for Consul's image, which has Alpine's BusyBox, run
 * unchanged.
 */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Member } from '../tar.ts'

/** Applets of Alpine's BusyBox that Debian's lacks. */
const TOYBOX = 'cksum comm fsync inotifyd install killall5 mountpoint nice nohup printenv readahead split'.split(' ')
const IPTABLES = ['iptables', 'ip6tables'].flatMap((name) => [name, `${name}-save`, `${name}-restore`])
const SCRIPTS = ['nc', 'su-exec', 'wget']

/**
 * `cap_net_raw=p`, as a `vfs_cap_data` of revision 2. ping raises the capability itself. With the effective bit, which
 * Debian sets, it could not even be executed in a container that has dropped NET_RAW.
 */
const NET_RAW_PERMITTED = Buffer.from(['00000002', '00200000', '00000000', '00000000', '00000000'].join(''), 'hex')

export function addCommands(files: Map<string, Member>): void {
  const get = (name: string) => files.get(`usr/bin/${name}`)
  const set = (name: string, member: Omit<Member, 'path'>) =>
    files.set(`usr/bin/${name}`, { ...member, path: `usr/bin/${name}` })

  set('ping', { ...get('ping'), capabilities: NET_RAW_PERMITTED })
  set('wget.gnu', get('wget')!)
  for (const name of SCRIPTS) set(name, { content: readFileSync(join(import.meta.dirname, `${name}.sh`)), mode: 0o755 })
  for (const name of TOYBOX) set(name, { link: 'toybox' })
  // Debian selects a backend at installation. Consul 1.16's image uses the legacy one; `iptables-nft` is there too.
  for (const name of IPTABLES) set(name, { link: 'xtables-legacy-multi' })
  // The static build adds `su`, `crond` and a few more. It cannot be the only one: its shell and its `timeout` run its
  // own applets instead of the programs in PATH.
  for (const link of ['busybox', 'busybox-static']) {
    for (const name of appletsOf(get(link)!)) if (get(name) === undefined) set(name, { link })
  }
}

/** Reads BusyBox's applet names from its binary, which may be for another architecture and so cannot be run. */
function appletsOf({ content }: Member): string[] {
  const program = content as Buffer
  const start = program.indexOf('\0[\0[[\0') + 1
  const names = program.toString('latin1', start, program.indexOf('\0\0', start)).split('\0')
  if (!names.includes('sh')) throw new Error('cannot find the applet list in the BusyBox binary')
  return names
}
