/** Unpacks Debian packages into a folder, without root and without changing the machine's apt state. */
import { execFileSync } from 'node:child_process'
import { mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'

const KEYRING = '/usr/share/keyrings/debian-archive-keyring.gpg'
const TIMEOUT_MS = 180_000

/** @param release another release than this machine's, such as `bullseye`; it comes from the same mirror */
export function unpackDebian(packages: readonly string[], folder: string, release?: string): void {
  const work = mkdtempSync(join(tmpdir(), 'proconsul-apt-'))
  try {
    for (const name of ['lists/partial', 'archives/partial']) mkdirSync(join(work, name), { recursive: true })
    const settings = [
      ...['#clear APT::Update::Post-Invoke;', '#clear APT::Update::Post-Invoke-Success;'],
      ...['#clear Acquire::IndexTargets::deb::DEP-11;', 'Acquire::Languages "none";', 'Acquire::Retries "3";'],
      ...[`Dir::State::lists "${work}/lists";`, `Dir::Cache "${work}";`, 'APT::Sandbox::User "root";'],
    ]
    if (release !== undefined) {
      writeFileSync(join(work, 'sources.list'), `deb [signed-by=${KEYRING}] ${mirror()} ${release} main\n`)
      settings.push(`Dir::Etc::sourcelist "${work}/sources.list";`, 'Dir::Etc::sourceparts "-";')
    }
    writeFileSync(join(work, 'apt.conf'), settings.join('\n'))
    const options = { cwd: work, stdio: 'inherit', timeout: TIMEOUT_MS } as const
    for (const args of [['update'], ['download', ...packages]]) {
      execFileSync('apt-get', ['-c', join(work, 'apt.conf'), '-qq', ...args], options)
    }
    for (const name of readdirSync(work).filter((each) => each.endsWith('.deb'))) {
      execFileSync('dpkg-deb', ['--extract', name, folder], options)
    }
  } finally {
    rmSync(work, { recursive: true, force: true })
  }
}

/** The Debian mirror in this machine's apt configuration. */
function mirror(): string {
  const args = ['indextargets', '--no-release-info', '--format', '$(REPO_URI)']
  const repositories = execFileSync('apt-get', args, { encoding: 'utf8' }).split('\n')
  const found = repositories.find((uri) => /\/debian\/?$/.test(uri) && !uri.includes('security'))
  if (found === undefined) throw new Error('the apt configuration names no Debian mirror')
  return found
}
