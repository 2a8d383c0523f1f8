/** The previous release of Proconsul, unpacked from this repository's history. */
import { execFileSync, spawnSync } from 'node:child_process'
import { mkdirSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { ROOT } from './process.ts'

/** Update with each release, together with the table of versions in docs/guides/upgrade.md. */
export const PREVIOUS_RELEASE = '7f5b34d45d9a4bc11e151f1b21685117d249afb1'
/** Outdated releases, for the tests of their data and of the upgrade from them. */
export const RELEASE_0_6_0 = 'ad6310e18530798e16b7b834cb87402f8a237938'
export const RELEASE_0_4_0 = 'f97da6b6b35a963534d0c8b77a7cde083974707a'
export const RELEASE_0_2_0 = '7003782ea5cefb1b778de78854ddac82b8e304db'
/** The last build without templated policies and named ports, which stands in for Consul. */
export const FEATURE_LEVEL_0_RELEASE = 'f12861dd4e0d5b9e83010cf520994ccd59065ffc'

/** @returns the skip reason if the release is not in the git history, otherwise false */
export function previousReleaseMissing(release = PREVIOUS_RELEASE): string | false {
  const { status } = spawnSync('git', ['cat-file', '-e', `${release}^{commit}`], { cwd: ROOT })
  return status !== 0 && 'needs the git history back to the previous release'
}

/** @returns the path of its `consul` command */
export function unpackPreviousRelease(folder: string, release = PREVIOUS_RELEASE): string {
  return unpack(folder, release, ['bin', 'src', 'package.json'])
}

/** Also bundles it, so that it starts as quickly as an installed one. @returns the path of its `consul` command */
export function buildPreviousRelease(folder: string): string {
  const command = unpack(folder, PREVIOUS_RELEASE, ['.'])
  // Only its OIDC logins load this library, which this checkout lacks. The bundler must find something.
  const absent = join(folder, 'src/node_modules/openid-client')
  mkdirSync(absent, { recursive: true })
  writeFileSync(join(absent, 'index.js'), "throw new Error('this build has no OIDC logins')")
  execFileSync(process.execPath, ['scripts/prepare.ts'], { cwd: folder })
  return command
}

function unpack(folder: string, release: string, paths: string[]): string {
  mkdirSync(folder, { recursive: true })
  const archive = join(folder, 'release.tar')
  execFileSync('git', ['archive', `--output=${archive}`, release, ...paths], { cwd: ROOT })
  execFileSync('tar', ['-xf', archive, '-C', folder])
  symlinkSync(join(ROOT, 'node_modules'), join(folder, 'node_modules'))
  return join(folder, 'bin/consul')
}
