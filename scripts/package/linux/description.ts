/** What the Debian package and the RPM have in common: their texts, their files and the routines of their scripts. */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { gzipSync } from 'node:zlib'
import { fishScript } from '../../../src/cli/completion/install.ts'
import { manualPages } from '../../man.ts'
import type { Contents } from '../debian/archive.ts'
import { licences } from '../licences.ts'
import { MANIFEST } from '../platforms.ts'

export const AUTHORS = "Proconsul's authors"
/** Both formats mark a prerelease with a tilde, where npm uses a hyphen. */
export const VERSION = MANIFEST.version.replace('-', '~')
const [summary, details] = MANIFEST.description.split(/: (?=a )/)
export const SUMMARY = summary!
export const DETAILS = `Proconsul is ${details}.`

const COMMAND = '/usr/bin/consul'

/** @param path relative to scripts/package */
export const source = (path: string) => readFileSync(join(import.meta.dirname, '..', path), 'utf8')

/** The files that the scripts and the service need. The scripts install the agent's unit and configuration. */
export function serviceFiles(executable: string | Buffer): Contents {
  return {
    [COMMAND]: executable,
    '/usr/sbin/proconsul-take-over': source('debian/proconsul-take-over'),
    '/usr/lib/systemd/system/consul-containers.service': source('debian/consul-containers.service'),
    '/usr/share/proconsul/consul.service': source('debian/consul.service'),
    '/usr/share/proconsul/consul.hcl': source('debian/consul.hcl'),
  }
}

/** @param zshFolder the distribution's folder for the completions of packages */
export function completions(zshFolder: string): Contents {
  return {
    '/usr/share/bash-completion/completions/consul': `complete -C ${COMMAND} consul\n`,
    [`/usr/share/zsh/${zshFolder}/_consul`]: source('debian/completion.zsh'),
    '/usr/share/fish/vendor_completions.d/consul.fish': fishScript(COMMAND),
  }
}

export async function documentation(): Promise<Contents> {
  const files: Contents = {
    '/usr/share/doc/proconsul/copyright': await licences(),
    '/usr/share/doc/proconsul/examples/hardening.conf': source('debian/hardening.conf'),
    '/usr/share/man/man8/proconsul-take-over.8.gz': gzipSync(source('debian/proconsul-take-over.8')),
  }
  for (const [page, text] of Object.entries(await manualPages(MANIFEST.version))) {
    files[`/usr/share/man/man1/${page}.gz`] = gzipSync(text)
  }
  return files
}

/**
 * Each script contains all routines, since some run while the package's files are absent.
 * @param manager the routines that depend on the package manager
 */
export function scriptOf(files: Contents, manager: string, body: string): string {
  const shared = Object.keys(files).filter((path) => path.startsWith('/usr/share/') && !path.includes('proconsul'))
  return [
    '#!/bin/sh\nset -e\numask 022\n',
    `# The package's files whose names an operator may have used too.\nshared_paths='${shared.join('\n')}'\n`,
    ...['common', 'user-files', 'keep-consul', 'service'].map((name) => source(`linux/${name}.sh`)),
    manager,
    // See hold_service.
    'if [ "$1" = watch ]; then\n  watch_installation "$2"\n  exit\nfi\n',
    body,
  ].join('\n')
}
