/** The image's root file system: Debian's files, plus what their installation would have created. */
import { type Member, withFolders } from '../tar.ts'
import { addCommands } from './commands.ts'
import { checkParts, debianFiles } from './debian.ts'

/** The same IDs as in Consul's image, because existing volumes and deployments refer to them. */
export const CONSUL = { uid: 100, gid: 1000 }

const PASSWD = `root:x:0:0:root:/root:/bin/sh
consul:x:${CONSUL.uid}:${CONSUL.gid}:consul:/home/consul:/sbin/nologin
nobody:x:65534:65534:nobody:/:/sbin/nologin
`
const GROUP = `root:x:0:
consul:x:${CONSUL.gid}:
nobody:x:65534:
`
const LINKS = {
  bin: 'usr/bin',
  sbin: 'usr/bin',
  'usr/sbin': 'bin',
  lib: 'usr/lib',
  lib64: 'usr/lib64',
  'var/lock': '../run/lock',
  'var/run': '../run',
}
const EMPTY_FOLDERS = 'dev mnt opt proc run/lock srv sys usr/lib64 var/log var/spool/cron/crontabs'.split(' ')
const CERTIFICATES = 'usr/share/ca-certificates/'

export function systemMembers(architecture: string, work: string): Member[] {
  const files = debianFiles(architecture, work)
  checkParts(files)
  const add = (member: Member) => files.set(member.path, member)
  for (const [path, link] of Object.entries(LINKS)) add({ path, link })
  addCommands(files)
  const certificates: string[] = []
  for (const [path, { content }] of files) {
    if (!path.startsWith(CERTIFICATES)) continue
    certificates.push(String(content).trim(), '\n')
    files.delete(path)
  }
  add({ path: 'etc/ssl/certs/ca-certificates.crt', content: certificates.join('') })
  // update-ca-certificates rebuilds that bundle from the files listed here, and from those in /usr/local.
  add({ path: `${CERTIFICATES}mozilla.crt`, content: certificates.join('') })
  add({ path: 'etc/ca-certificates.conf', content: 'mozilla.crt\n' })
  add({ path: 'usr/local/share/ca-certificates' })
  // Alpine's name for the bundle.
  add({ path: 'etc/ssl/cert.pem', link: 'certs/ca-certificates.crt' })
  add({ path: 'etc/passwd', content: PASSWD })
  add({ path: 'etc/group', content: GROUP })
  add({ path: 'etc/nsswitch.conf', content: 'passwd: files\ngroup: files\nhosts: files dns\n' })
  add({ path: 'root', mode: 0o700 })
  for (const path of ['tmp', 'var/tmp']) add({ path, mode: 0o1777 })
  for (const path of EMPTY_FOLDERS) add({ path })
  add({ path: 'home/consul', ...CONSUL })
  add({ path: 'consul', ...CONSUL })
  // Containers can run as any user, and a tmpfs mounted here inherits the mode but not the owner. With the
  // sticky bit, fs.protected_symlinks and fs.protected_regular would deny the use of another user's links and files.
  for (const path of ['consul/config', 'consul/data']) add({ path, mode: 0o777, ...CONSUL })
  return withFolders(files)
}
