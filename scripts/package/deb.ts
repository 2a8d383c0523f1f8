/** Builds a Debian and Ubuntu package that replaces Consul's, with the same service, user and directory names. */
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { gzipSync } from 'node:zlib'
import { BUILD_DATE, CONSUL_API_VERSION } from '../../src/agent/config/version.ts'
import { type Contents, debianArchive } from './debian/archive.ts'
import { librariesOf } from './elf.ts'
import {
  AUTHORS,
  completions,
  DETAILS,
  documentation,
  SUMMARY,
  scriptOf,
  serviceFiles,
  source,
  VERSION,
} from './linux/description.ts'
import { type Platform, ROOT } from './platforms.ts'

const SCRIPTS = ['config', 'preinst', 'postinst', 'prerm', 'postrm']
const NEEDRESTART = '/etc/needrestart/conf.d/consul.conf'
/**
 * The Debian package of each shared library. Only libc needs a version constraint: any system that can read the archive
 * has new enough versions of the others.
 */
const PACKAGES: readonly [RegExp, string][] = [
  [/^(lib(c|dl|m|pthread|rt)|ld-linux.*)\.so/, 'libc6'],
  [/^libstdc\+\+\.so/, 'libstdc++6'],
  [/^libgcc_s\.so/, 'libgcc-s1'],
  [/^libatomic\.so/, 'libatomic1'],
]

export async function deb({ name }: Platform, program: string, folder: string): Promise<string> {
  const architecture = name.replace('linux_', '')
  const executable = readFileSync(program)
  const files: Contents = {
    ...serviceFiles(executable),
    ...(await documentation()),
    '/usr/share/doc/proconsul/changelog.gz': gzipSync(changes(VERSION)),
  }
  const Depends = ['passwd', ...packagesOf(librariesOf(executable))].join(', ')
  const file = `proconsul_${VERSION}_${architecture}.deb`
  writeFileSync(join(folder, file), debianPackageOf(files, { Architecture: architecture, Depends }))
  return file
}

/** @returns a package of these files, with the real scripts and relations */
export function debianPackageOf(contents: Contents, fields: Record<string, string> = {}): Buffer {
  const files = { ...contents, ...completions('vendor-completions'), [NEEDRESTART]: source('debian/needrestart.conf') }
  const scripts = SCRIPTS.map((name) => [name, scriptOf(files, source('debian/dpkg.sh'), source(`debian/${name}`))])
  return debianArchive({
    fields: {
      Package: 'proconsul',
      Version: VERSION,
      Architecture: 'all',
      Maintainer: AUTHORS,
      Provides: `consul (= ${CONSUL_API_VERSION})`,
      Conflicts: 'consul',
      Replaces: 'consul',
      Section: 'net',
      Priority: 'optional',
      ...fields,
      Description: `${SUMMARY}\n ${DETAILS}`,
    },
    files,
    control: {
      ...Object.fromEntries(scripts),
      // apt runs `config` only if the package has this file.
      templates: '',
      triggers: 'interest-noawait /etc/consul.d\n',
    },
  })
}

/** The newest changelog section, in Debian's format (deb-changelog(5)). */
function changes(version: string): string {
  const [, newest] = readFileSync(join(ROOT, 'CHANGELOG.md'), 'utf8').split(/^## .*$/m)
  const text = newest!.trim().replaceAll(/^(?=.)/gm, '  ')
  const date = new Date(BUILD_DATE).toUTCString().replace('GMT', '+0000')
  return `proconsul (${version}) stable; urgency=medium\n\n${text}\n\n -- ${AUTHORS} <>  ${date}\n`
}

/** @param libraries the required symbol versions by library */
function packagesOf(libraries: Map<string, string[]>): string[] {
  const versions = [...libraries.values()].flat()
  const [newest] = versions
    .flatMap((version) => /^GLIBC_2\.(\d+)/.exec(version)?.[1] ?? [])
    .map(Number)
    .sort((a, b) => b - a)
  const names = [...libraries.keys()].map((library) => {
    const found = PACKAGES.find(([pattern]) => pattern.test(library))
    if (found === undefined) throw new Error(`no known Debian package provides ${library}`)
    return found[1]
  })
  return [...new Set(names)].sort().map((name) => (name === 'libc6' ? `libc6 (>= 2.${newest})` : name))
}
