/**
 * Under a real systemd, a client agent keeps its instance, its session and a `consul lock` while it is restarted,
 * upgraded, or migrated with the commands of the guides.
 */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { chmodSync, copyFileSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, suite, type TestContext, test } from 'node:test'
import { debianArchive } from '../../../scripts/package/debian/archive.ts'
import { previousReleaseMissing, RELEASE_0_4_0, unpackPreviousRelease } from '../../support/previous-release.ts'
import { CONSUL, ROOT } from '../../support/process.ts'
import { NO_CONSUL_1_16 } from '../../support/real-consul.ts'
import { debianPackage, launcherOf } from '../docs/machines.ts'
import { bootSystemd, systemdUnavailable } from './systemd-machine.ts'

const SERVER = 'http://127.0.0.2:8500/v1'
const CLIENT = 'http://127.0.0.1:8500/v1'
const CONFIG = {
  data_dir: '/opt/consul',
  bind_addr: '127.0.0.1',
  retry_join: ['127.0.0.2'],
  disable_update_check: true,
}
const UNIT = 'scripts/package/debian/consul.service'
/** The default of 3 s is too short for a start on a busy machine. */
const LOCK = 'lock -monitor-retry=30 job sleep 1d'

const until = (url: string, text: string) => `until curl -s '${url}' | grep -q '${text}'; do sleep 0.1; done`
const put = (path: string, body: object) => `curl -sSf -X PUT -d '${JSON.stringify(body)}' ${CLIENT}/${path}`
const PASSING = until(`${SERVER}/health/service/web?passing`, 'web')

/** The commands of the first example after a heading. */
function commandsOf(guide: string, heading: string): string {
  const [, example] = readFileSync(join(ROOT, 'docs/guides', guide), 'utf8')
    .split(`# ${heading}\n`)[1]!
    .split('```')
  return example!.replace('console\n', '').replaceAll(/^\$ |sudo /gm, '')
}

/** A package that behaves like that of Consul or of 0.4.0: its removal stops the agent, and every stop leaves. */
function oldPackage(Package: string, command: string): Buffer {
  const unit = execFileSync('git', ['show', `${RELEASE_0_4_0}:${UNIT}`], { cwd: ROOT })
  const executable = Package === 'proconsul' ? launcherOf(command) : `#!/bin/sh\nexec '${command}' "$@"\n`
  return debianArchive({
    fields: { Package, Version: '0~old', Architecture: 'all', Maintainer: 'Nobody', Description: Package },
    files: {
      '/usr/bin/consul': executable,
      '/usr/lib/systemd/system/consul.service': unit,
    },
    control: {
      postinst: '#!/bin/sh\nuseradd --system --user-group consul\ninstall -d -o consul /opt/consul /etc/consul.d\n',
      prerm: '#!/bin/sh\n[ "$1" != remove ] || systemctl stop consul || true\n',
      postrm: '#!/bin/sh\nsystemctl daemon-reload\n',
    },
  })
}

suite('a client agent under systemd', { skip: systemdUnavailable() || previousReleaseMissing(RELEASE_0_4_0) }, () => {
  let files: string
  /** Runs the server and the lock. */
  let peer = CONSUL
  before(() => {
    files = mkdtempSync(join(tmpdir(), 'proconsul-debs-'))
    chmodSync(files, 0o755)
    writeFileSync(join(files, 'new.deb'), debianPackage())
    const release = unpackPreviousRelease(join(files, 'release'), RELEASE_0_4_0)
    writeFileSync(join(files, 'release.deb'), oldPackage('proconsul', release))
    if (NO_CONSUL_1_16) return
    peer = join(files, 'consul')
    copyFileSync(process.env.REAL_CONSUL_1_16!, peer)
    writeFileSync(join(files, 'consul.deb'), oldPackage('consul', peer))
  })
  after(() => rmSync(files, { recursive: true }))

  async function startWith(t: TestContext, deb: string) {
    const { sh, stop } = await bootSystemd([ROOT, files])
    t.after(stop)
    const web = { Name: 'web', Check: { TCP: '127.0.0.2:8500', Interval: '3s', SuccessBeforePassing: 3 } }
    await sh(`
      systemd-run --unit=server ${peer} agent -server -bootstrap -node=server -hcl=disable_update_check=true -data-dir=/srv/data \
        -bind=127.0.0.2 -client=127.0.0.2
      dpkg --install ${files}/${deb}
      echo '${JSON.stringify(CONFIG)}' >/etc/consul.d/client.json
      ${until(`${SERVER}/status/leader`, '8300')}
      systemctl start consul
      ${put('agent/service/register', web)}
      ${PASSING}
      ${put('session/create', { NodeChecks: ['serfHealth'], ServiceChecks: [{ ID: 'service:web' }] })}
      systemd-run --unit=lock ${peer} ${LOCK}
      ${until(`${SERVER}/kv/job/.lock`, 'Session')}`)
    const state = () => sh(`curl -sSf ${SERVER}/health/checks/web ${SERVER}/session/list ${SERVER}/kv/job/.lock`)
    const pid = () => sh('systemctl show --value --property=MainPID consul')
    let replacements = 0

    /** Asserts that the script starts a new agent, and moves no index of the check, the sessions or the lock. */
    async function replaceBy(script: string, { keepsPid = false } = {}): Promise<void> {
      const before = { state: await state(), pid: await pid() }
      await sh(script)
      // Its response follows the first sync.
      await sh(put('agent/service/register', { Name: `after-${++replacements}` }))
      assert.equal((await pid()) === before.pid, keepsPid)
      assert.match(await sh(`curl -sSf ${CLIENT}/agent/self`), /"proconsul"/)
      assert.equal(await state(), before.state)
      assert.equal(await sh('systemctl is-active lock'), 'active')
    }
    /** Asserts that a stop leaves. */
    const leave = () => sh(`systemctl stop consul; ${until(`${SERVER}/catalog/node/box`, '^null')}`)
    return { sh, replaceBy, leave }
  }

  test('is upgraded from 0.4.0 and restarted without leaving, and leaves when it is stopped', async (t) => {
    const { sh, replaceBy, leave } = await startWith(t, 'release.deb')
    await replaceBy(`dpkg --install ${files}/new.deb; systemctl restart consul`)
    await replaceBy(`install -Dm644 -t /etc/systemd/system/consul.service.d ${ROOT}/scripts/package/debian/hardening.conf
      # The checkout may be in either.
      sed -i '/PrivateTmp\\|ProtectHome/d' /etc/systemd/system/consul.service.d/hardening.conf
      systemctl daemon-reload
      systemctl restart consul`)
    await replaceBy(`dpkg --install ${files}/new.deb; consul restart`, { keepsPid: true })
    const journal = await sh('journalctl --sync; journalctl')
    assert.match(journal, /Stopping without leaving the cluster/)
    assert.doesNotMatch(journal, /consul\.service: (Failed|Found left-over)/)

    await replaceBy(`echo 'leave_on_terminate = false' >/etc/consul.d/stay.hcl
      consul reload
      systemctl stop consul
      rm /etc/consul.d/stay.hcl
      systemctl start consul`)
    await leave()
    await sh(`systemctl start consul; ${PASSING}`)
  })

  test('is migrated by proconsul-take-over', { skip: NO_CONSUL_1_16 }, async (t) => {
    const { replaceBy, leave } = await startWith(t, 'consul.deb')
    const commands = commandsOf('systemd.md', 'Replace an installed Consul')
    await replaceBy(
      commands.replace(/apt install .*/, `DEBIAN_FRONTEND=noninteractive apt-get install --yes ${files}/new.deb`),
    )
    await leave()
  })

  test('is migrated by replacing its executable', { skip: NO_CONSUL_1_16 }, async (t) => {
    const { replaceBy } = await startWith(t, 'consul.deb')
    await replaceBy(`dpkg --extract ${files}/new.deb /srv/new; cd /srv/new/usr/bin
      ${commandsOf('migrate.md', 'Keep instances and sessions')}`)
  })
})
