/** Builds a Debian and Ubuntu package that replaces Consul's, with the same service, user and directory names. */
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { gzipSync } from 'node:zlib'
import { BUILD_DATE, CONSUL_API_VERSION } from '../../src/agent/config/version.ts'
import { fishScript } from '../../src/cli/completion/install.ts'
import { manualPages } from '../man.ts'
import { type Contents, debianArchive } from './debian/archive.ts'
import { librariesOf } from './elf.ts'
import { licences } from './licences.ts'
import { MANIFEST, type Platform, ROOT } from './platforms.ts'

const AUTHORS = "Proconsul's authors"
const COMMAND = '/usr/bin/consul'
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

const debianFile = (name: string) => readFileSync(join(import.meta.dirname, 'debian', name), 'utf8')

export async function deb({ name }: Platform, program: string, folder: string): Promise<string> {
  const architecture = name.replace('linux_', '')
  // Debian marks a prerelease with a tilde, where npm uses a hyphen.
  const version = MANIFEST.version.replace('-', '~')
  const executable = readFileSync(program)
  const files: Contents = {
    [COMMAND]: executable,
    '/usr/sbin/proconsul-take-over': debianFile('proconsul-take-over'),
    '/usr/lib/systemd/system/consul.service': debianFile('consul.service'),
    '/usr/share/proconsul/consul.service': debianFile('consul.service'),
    '/usr/share/proconsul/consul.hcl': debianFile('consul.hcl'),
    '/etc/needrestart/conf.d/consul.conf': debianFile('needrestart.conf'),
    '/usr/share/bash-completion/completions/consul': `complete -C ${COMMAND} consul\n`,
    '/usr/share/zsh/vendor-completions/_consul': debianFile('completion.zsh'),
    '/usr/share/fish/vendor_completions.d/consul.fish': fishScript(COMMAND),
    '/usr/share/doc/proconsul/copyright': await licences(),
    '/usr/share/doc/proconsul/changelog.gz': gzipSync(changes(version)),
    '/usr/share/doc/proconsul/examples/hardening.conf': debianFile('hardening.conf'),
  }
  for (const [page, text] of Object.entries(await manualPages(MANIFEST.version))) {
    files[`/usr/share/man/man1/${page}.gz`] = gzipSync(text)
  }
  files['/usr/share/man/man8/proconsul-take-over.8.gz'] = gzipSync(debianFile('proconsul-take-over.8'))
  const [summary, details] = MANIFEST.description.split(/: (?=a )/)
  const archive = debianArchive({
    fields: {
      Package: 'proconsul',
      Version: version,
      Architecture: architecture,
      Maintainer: AUTHORS,
      Depends: ['passwd', ...packagesOf(librariesOf(executable))].join(', '),
      Provides: `consul (= ${CONSUL_API_VERSION})`,
      Conflicts: 'consul',
      Replaces: 'consul',
      Section: 'net',
      Priority: 'optional',
      Description: `${summary}\n Proconsul is ${details}.`,
    },
    files,
    control: {
      postinst: debianFile('postinst'),
      prerm: debianFile('prerm'),
      postrm: debianFile('postrm'),
      triggers: 'interest-noawait /etc/consul.d\n',
    },
  })
  const file = `proconsul_${version}_${architecture}.deb`
  writeFileSync(join(folder, file), archive)
  return file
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
