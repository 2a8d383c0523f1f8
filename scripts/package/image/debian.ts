/**
 * Assembles the image's base system from the newest Debian packages in this machine's apt sources, for either
 * architecture. apt writes only to our own folder. For offline builds, PROCONSUL_IMAGE_PACKAGES names a folder that has
 * the .deb files in one subfolder per architecture.
 */
import { execFileSync } from 'node:child_process'
import { lstatSync, mkdirSync, readdirSync, readFileSync, readlinkSync, writeFileSync } from 'node:fs'
import { basename, join } from 'node:path'
import { librariesOf } from '../elf.ts'
import type { Member } from '../tar.ts'

/** Packages that the image has with their dependencies. */
const WHOLE = [
  // Libraries that Node.js links to.
  ...['libc6', 'libstdc++6', 'libatomic1'],
  // Tools used by the entry point, health checks and users.
  ...['busybox', 'curl', 'jq', 'dumb-init', 'libcap2-bin'],
  // Debian builds BusyBox with fewer applets and options than Alpine does. These and PARTS fill the gaps.
  ...['netcat-openbsd', 'wget', 'toybox'],
  // Libraries of PARTS. The patterns match names that depend on the release.
  ...['libselinux1', 'libtinfo6', '^libproc(2-|ps)[0-9]+$', '^libtirpc3(t64)?$'],
  // Tools that Consul's image has too. `consul connect redirect-traffic` runs iptables.
  ...['iptables', 'iputils-ping', 'iputils-tracepath', 'openssl'],
  ...['base-files', 'ca-certificates', 'tzdata'],
]
/** Packages of which the image has only these programs and the licence. Their libraries must come with WHOLE. */
const PARTS: Record<string, string[] | undefined> = {
  'busybox-static': ['busybox-static'],
  'libc-bin': ['getconf', 'getent'],
  lsof: ['lsof'],
  'net-tools': ['netstat'],
  procps: ['pgrep', 'pkill', 'pmap', 'pwdx'],
  psmisc: ['fuser', 'pstree'],
  'util-linux': ['flock'],
}
export const PACKAGES = [...WHOLE, ...Object.keys(PARTS)]
/** Dependencies that are needed only during installation, or for features that the image does not use. */
const LEFT_OUT = ['awk', 'debconf', 'libsasl2-modules-db']

/** Files to omit. Of the documentation, only licences are kept, and the links to another package's. */
const DROPPED = [
  /^usr\/share\/(?!ca-certificates|common-licenses|doc\/[^/]+(\/copyright)?$|zoneinfo)/,
  /^usr\/share\/zoneinfo\/(posix|right)\//,
  /^usr\/lib\/.*\/(gconv|audit)\//,
  /^etc\/(?!debian_version|os-release|protocols|services|ssl\/openssl\.cnf)/,
  // Perl and Bash scripts; the image has neither interpreter.
  /^usr\/(bin\/(c_rehash|ip6?tables-apply)$|lib\/ssl\/misc\/)/,
]

/** @returns an error message if the Debian tools are missing */
export function lacksDebian(): string | undefined {
  try {
    for (const program of ['apt-get', 'dpkg-deb']) execFileSync(program, ['--version'], { stdio: 'ignore' })
    return undefined
  } catch {
    return 'building an image needs apt-get and dpkg-deb, as on Debian and Ubuntu, because its base system comes from Debian packages'
  }
}

/**
 * @param architecture the Debian architecture name, which equals GOARCH
 * @param work an empty folder
 * @returns files and links, without their directories; all programs are in usr/bin and all libraries in usr/lib
 */
export function debianFiles(architecture: string, work: string): Map<string, Member> {
  const files = new Map<string, Member>()
  const given = process.env.PROCONSUL_IMAGE_PACKAGES
  const archives = given ? join(given, architecture) : downloadPackages(architecture, work)
  for (const name of readdirSync(archives)
    .filter((each) => each.endsWith('.deb'))
    .sort()) {
    const archive = join(archives, name)
    const folder = join(work, name.replace(/\.deb$/, ''))
    execFileSync('dpkg-deb', ['--extract', archive, folder])
    const control = execFileSync('dpkg-deb', ['--field', archive], { encoding: 'utf8' })
    const owner = /^Package: (\S+)/m.exec(control)![1]!
    for (const path of pathsIn(folder)) {
      const member = memberOf(folder, path)
      // Both builds of BusyBox have the same path.
      if (member.path === 'usr/bin/busybox') member.path = `usr/bin/${owner}`
      if (isKept(owner, member.path)) files.set(member.path, member)
    }
    // Vulnerability scanners read the package list of an image without dpkg from here.
    const path = `var/lib/dpkg/status.d/${owner}`
    files.set(path, { path, content: control })
  }
  return files
}

function isKept(owner: string, path: string): boolean {
  const programs = PARTS[owner]
  if (programs === undefined) return !DROPPED.some((pattern) => pattern.test(path))
  return path === `usr/share/doc/${owner}/copyright` || programs.some((name) => path === `usr/bin/${name}`)
}

/** Fails if a program of PARTS cannot run. apt has not resolved its dependencies, which change between releases. */
export function checkParts(files: Map<string, Member>): void {
  const present = new Set([...files.keys()].map((path) => basename(path)))
  for (const [owner, programs] of Object.entries(PARTS)) {
    for (const name of programs!) {
      const program = files.get(`usr/bin/${name}`)
      if (program === undefined) throw new Error(`the image needs ${name} from the Debian package ${owner}`)
      if (program.link !== undefined || owner === 'busybox-static') continue
      const missing = [...librariesOf(program.content as Buffer).keys()].find((library) => !present.has(library))
      if (missing !== undefined) throw new Error(`${name} needs ${missing}, which no package of the image has`)
    }
  }
}

/** @returns the folder with the .deb files */
export function downloadPackages(architecture: string, work: string): string {
  for (const folder of ['lists/partial', 'archives/partial']) mkdirSync(join(work, folder), { recursive: true })
  const status = LEFT_OUT.map(
    (name) =>
      `Package: ${name}\nStatus: install ok installed\nVersion: 999\nArchitecture: all\nMaintainer: -\nDescription: -\n`,
  )
  writeFileSync(join(work, 'status'), status.join('\n'))
  const settings = [
    // Disable the machine's own post-update hooks.
    ...['#clear APT::Update::Post-Invoke;', '#clear APT::Update::Post-Invoke-Success;'],
    ...['#clear Acquire::IndexTargets::deb::DEP-11;', 'Acquire::Languages "none";'],
    ...['#clear APT::Architectures;', `APT::Architecture "${architecture}";`, `APT::Architectures "${architecture}";`],
    ...[`Dir::State "${work}";`, `Dir::State::status "${work}/status";`, `Dir::Cache "${work}";`],
    // The folder is private to this process, so no lock is needed and root is not required.
    ...['Debug::NoLocking "true";', 'APT::Sandbox::User "root";', 'APT::Install-Recommends "false";'],
  ]
  writeFileSync(join(work, 'apt.conf'), settings.join('\n'))
  const archives = join(work, 'archives')
  const apt = (...args: string[]) =>
    execFileSync('apt-get', ['-c', join(work, 'apt.conf'), '-qq', ...args], {
      cwd: archives,
      stdio: ['ignore', 'ignore', 'inherit'],
    })
  apt('update')
  apt('install', '--download-only', '--yes', ...WHOLE)
  apt('download', ...Object.keys(PARTS))
  return archives
}

/** Does not follow links, as a recursive `readdirSync` does: an absolute one leads to the files of this machine. */
function pathsIn(folder: string): string[] {
  const paths = readdirSync(folder, { withFileTypes: true }).flatMap((entry) =>
    entry.isDirectory() ? pathsIn(join(folder, entry.name)).map((path) => join(entry.name, path)) : [entry.name],
  )
  return paths.sort()
}

function memberOf(folder: string, file: string): Member {
  const from = join(folder, file)
  const path = file.replace(/^(usr\/)?s?bin\//, 'usr/bin/').replace(/^lib(64)?\//, 'usr/lib$1/')
  const stat = lstatSync(from)
  if (stat.isSymbolicLink()) return { path, link: readlinkSync(from) }
  return { path, content: readFileSync(from), mode: stat.mode & 0o755 }
}
