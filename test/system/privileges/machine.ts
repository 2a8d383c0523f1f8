/** An isolated root with the user `consul`, and with files of root's that this user must not gain. */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { source } from '../../../scripts/package/linux/description.ts'
import { unpackConsulData } from '../../../src/host/consul-data/consul-data.testing.ts'
import { CONSUL, ROOT } from '../../support/process.ts'
import { debianPackageRunning } from '../docs/machines.ts'
import { testInIsolatedRoot } from '../packages/isolated-root.ts'

export const AS_AGENT = 'setpriv --reuid=consul --regid=consul --clear-groups'
/** Unpacks a Consul server's data into the directory that follows. */
export const UNPACK = 'tar --extract --no-same-owner --no-overwrite-dir --file=/mnt/data.tar --directory'
export const SECRET = '0123456789abcdef0123456789abcdef'

const SET_UP = `rm -rf /srv /run/systemd; mkdir /srv /srv/roots /srv/roots/empty
  useradd --system --user-group consul
  install -d -o consul -g consul /etc/consul.d /opt/consul
  echo ${SECRET} >/srv/roots/secret; chmod 640 /srv/roots/secret`
const ROOTS_FILES = `find /srv/roots -printf '%p %y %m %u:%g %s\\n' | sort`
const LEAKS = `find /etc/consul.d /opt /srv /var/lib/proconsul* -type f -user consul -exec grep -l ${SECRET} {} + || true`

function consulData(): Buffer {
  const folder = mkdtempSync(join(tmpdir(), 'proconsul-data-'))
  try {
    unpackConsulData(folder)
    return execFileSync('tar', ['--create', '--directory', folder, '.'], { maxBuffer: 1 << 26 })
  } finally {
    rmSync(folder, { recursive: true })
  }
}

const inIsolatedRoot = testInIsolatedRoot(() => ({
  'data.tar': consulData(),
  'proconsul.deb': debianPackageRunning(CONSUL),
  'backup.snap': readFileSync(join(ROOT, 'src/wire/archive/testdata/snapshot-peered.tar.gz')),
  'bitnami-warning.sh': source('image/bitnami-warning.sh'),
  'entrypoint.sh': source('image/docker-entrypoint.sh').replace('@COMMANDS@', 'version'),
}))

export interface Shell {
  sh(script: string): string
  /** Runs a command that must fail. @returns its output */
  fails(command: string): string
}

/** Declares a test, after which /srv/roots must be unchanged, and its secret in no file of the agent's user. */
export function privilegeTest(name: string, run: (shell: Shell) => void): void {
  inIsolatedRoot(name, (sh) => {
    const before = sh(`${SET_UP}; ${ROOTS_FILES}`)
    run({ sh, fails: (command) => sh(`if ${command} 2>&1; then exit 1; fi`) })
    assert.equal(sh(ROOTS_FILES), before)
    assert.equal(sh(LEAKS), '')
  })
}
