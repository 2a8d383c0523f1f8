/** The Debian package leaves an installed Consul as it is until the take-over. apt runs it under a real systemd. */
import assert from 'node:assert/strict'
import { suite, type TestContext, test } from 'node:test'
import { debianPackageOf } from '../../../scripts/package/deb.ts'
import { debianArchive } from '../../../scripts/package/debian/archive.ts'
import { source } from '../../../scripts/package/linux/description.ts'
import { ROOT } from '../../support/process.ts'
import { assertConsulServes, FILES, lacking, MAIN_PID, SERVER, setUpOf, writeKey } from './kept-consul.ts'
import { DEBIAN_PACKAGE, HASHICORP_PACKAGE, LAYOUTS, type Layout, PACKAGE_FILE, PUPPET } from './layouts/index.ts'
import { bootSystemd, systemdUnavailable } from './systemd-machine.ts'

const APT = 'env -C /root DEBIAN_FRONTEND=noninteractive apt-get --yes'
const INSTALL = `${APT} install /srv/1.deb`
const UPGRADE = `${APT} install /srv/2.deb`
const UNIT = '/usr/lib/systemd/system/consul.service'
const OUR_UNIT = source('debian/consul.service')
const NEWER_UNIT = `${OUR_UNIT}# Newer.\n`
const WATCHER_ENDS = 'while systemctl --quiet is-active proconsul-installation; do sleep 0.1; done'

async function boot(t: TestContext, layout?: Layout) {
  const machine = await bootSystemd([ROOT])
  t.after(machine.stop)
  await machine.write('/srv/1.deb', debianPackageOf(FILES, { Version: '1' }))
  const newer = { ...FILES, '/usr/share/proconsul/consul.service': NEWER_UNIT }
  await machine.write('/srv/2.deb', debianPackageOf(newer, { Version: '2' }))
  if (layout !== undefined) {
    await layout.install(machine, SERVER)
    await writeKey(machine)
  }
  return machine
}

const skip = systemdUnavailable() || lacking('apt-extracttemplates')

suite('with Consul installed', { skip }, () => {
  for (const layout of LAYOUTS) {
    test(`${layout.name}: it stays through installation, upgrade and removal`, { skip: layout.missing }, async (t) => {
      const machine = await boot(t, layout)
      const { sh } = machine
      const observe = `${setUpOf(layout)}; ${MAIN_PID}`
      const executable = `md5sum ${layout.executable}; find /etc/systemd/system/ | sort`
      const before = { setUp: await sh(setUpOf(layout)), all: await sh(observe), executable: await sh(executable) }

      for (const step of [INSTALL, 'dpkg --purge consul', UPGRADE]) {
        assert.doesNotMatch(await sh(step), /consul restart/)
        assert.equal(await sh(observe), before.all, step)
      }
      await sh('systemctl restart consul')
      await assertConsulServes(machine)
      await machine.reboot()
      await assertConsulServes(machine)

      const pid = await sh(MAIN_PID)
      await sh(`${APT} purge proconsul`)
      assert.deepEqual(
        [await sh(setUpOf(layout)), await sh(executable), await sh(MAIN_PID)],
        [before.setUp, before.executable, pid],
      )
      await sh('systemctl restart consul; test ! -e /var/lib/proconsul-package')
      await assertConsulServes(machine)
    })
  }
})

suite("with Consul's package", { skip: skip || HASHICORP_PACKAGE.missing || DEBIAN_PACKAGE.missing }, () => {
  const observe = `${setUpOf(HASHICORP_PACKAGE)}; ${MAIN_PID}; md5sum /usr/bin/consul; ls /usr/bin/consul*`

  test('an installation that fails before or after its removal leaves Consul as it was', async (t) => {
    const machine = await boot(t, HASHICORP_PACKAGE)
    const { sh } = machine
    const before = await sh(observe)
    await sh(`! ${INSTALL} -o DPkg::Pre-Install-Pkgs::=false`)
    assert.equal(await sh(`${WATCHER_ENDS}; ${observe}`), before)

    // dpkg refuses to unpack a file of another package.
    await machine.write('/srv/clash.deb', debianPackageOf({ ...FILES, '/usr/bin/apt': '' }))
    assert.match(await sh(`! ${APT} install /srv/clash.deb`), /Removing consul .*trying to overwrite/s)
    assert.equal(await sh(`${WATCHER_ENDS}; ${observe}`), before)
    await sh('systemctl restart consul')
    await assertConsulServes(machine)
  })

  test('dpkg keeps it too after the config script was run by hand, and apt brings the package back', async (t) => {
    const machine = await boot(t, HASHICORP_PACKAGE)
    const { sh } = machine
    const before = await sh(observe)
    await sh('dpkg-deb --control /srv/1.deb /srv/control; /srv/control/config; dpkg --install /srv/1.deb')
    await sh(`${APT} install ${PACKAGE_FILE}`)
    assert.equal(await sh(observe), before)
  })

  test('without apt-utils, a hand-written drop-in keeps the running executable', async (t) => {
    const machine = await boot(t, HASHICORP_PACKAGE)
    const { sh } = machine
    const dropIn = '/run/systemd/system/consul.service.d/take-over.conf'
    await machine.write(dropIn, '[Unit]\nRefuseManualStop=yes\n')
    const pid = await sh(MAIN_PID)
    await sh(`rm /usr/bin/apt-extracttemplates; systemctl daemon-reload; ${INSTALL}`)
    assert.equal(await sh(MAIN_PID), pid)
    await sh(`rm ${dropIn}; systemctl daemon-reload; systemctl restart consul`)
    await assertConsulServes(machine)
  })

  test('a purge in the same run takes neither linked directories nor the data', async (t) => {
    const machine = await boot(t, DEBIAN_PACKAGE)
    const { sh } = machine
    await sh(`systemctl stop consul; mv /etc/consul.d /var/lib/consul /srv
      ln -s /srv/consul.d /etc; ln -s /srv/consul /var/lib; systemctl start consul`)
    const before = await sh(`${setUpOf(DEBIAN_PACKAGE)}; ${MAIN_PID}`)
    await sh(`${INSTALL} --purge`)
    assert.equal(await sh(`${setUpOf(DEBIAN_PACKAGE)}; ${MAIN_PID}`), before)
    await machine.reboot()
    await assertConsulServes(machine)
  })
})

suite('the unit', { skip }, () => {
  const MINE = '[Service]\nExecStart=/usr/bin/sleep 1d\n[Install]\nWantedBy=multi-user.target'

  test('is updated and removed only while it is unmodified', async (t) => {
    const { sh } = await boot(t)
    await sh(`${INSTALL}; ${UPGRADE}`)
    assert.equal(await sh(`cat ${UNIT}`), NEWER_UNIT.trim())
    await sh(`dpkg --remove proconsul; test ! -e ${UNIT}`)
    await sh(`${INSTALL}; echo '${MINE}' >${UNIT}; ${UPGRADE}; dpkg --purge proconsul`)
    assert.equal(await sh(`cat ${UNIT}`), MINE)
  })

  test('survives the upgrade from a release that owned it', async (t) => {
    const { sh, write } = await boot(t)
    const fields = {
      Package: 'proconsul',
      Version: '0.5.0',
      Architecture: 'all',
      Maintainer: 'Nobody',
      Description: '-',
    }
    await write('/srv/old.deb', debianArchive({ fields, files: { ...FILES, [UNIT]: OUR_UNIT }, control: {} }))
    await sh(`dpkg --install /srv/old.deb; systemctl enable consul; ${UPGRADE}`)
    assert.equal(await sh(`systemctl is-enabled consul; cat ${UNIT}`), `enabled\n${NEWER_UNIT.trim()}`)
    await sh(`dpkg --purge proconsul; dpkg --install /srv/old.deb; echo '${MINE}' >${UNIT}; ${UPGRADE}`)
    assert.equal(await sh(`cat ${UNIT}`), MINE)
  })

  test('hides no init script or linked unit, keeps a mask, and a removal returns a completion', async (t) => {
    const { sh } = await boot(t)
    const [install, purge] = ['dpkg --install /srv/1.deb', 'dpkg --purge proconsul']
    const nothingAdded = `test ! -e ${UNIT}; test ! -e /etc/consul.d`
    await sh(`install /dev/null /etc/init.d/consul; ${install}; ${nothingAdded}; ${purge}; rm /etc/init.d/consul`)
    await sh(`echo '${MINE}' >/srv/consul.service; systemctl enable /srv/consul.service
      ${install}; ${nothingAdded}; ${purge}; systemctl is-enabled consul; systemctl disable consul`)
    const completion = '/usr/share/bash-completion/completions/consul'
    await sh(`systemctl mask consul; echo mine >${completion}; ${install}; test -e ${UNIT}`)
    assert.equal(await sh('systemctl is-enabled consul || true'), 'masked')
    await sh(purge)
    assert.equal(await sh(`cat ${completion}`), 'mine')
  })
})

test('a removal after the take-over stops the service, and a new installation resumes it', {
  skip: skip || PUPPET.missing,
}, async (t) => {
  const { sh } = await boot(t, PUPPET)
  const { executable } = PUPPET
  const dropIn = '/etc/systemd/system/consul.service.d/proconsul-take-over.conf'
  const target = await sh(`readlink ${executable}`)
  // What a take-over leaves.
  await sh(`${INSTALL}; systemctl stop consul
    mv ${executable} ${executable}.before-proconsul; ln -s /usr/bin/consul ${executable}
    mkdir -p $(dirname ${dropIn}); printf '[Service]\\nType=simple\\nExecStart=\\nExecStart=${executable} agent -dev\\n' >${dropIn}
    echo PROCONSUL_ARGS=-data-dir=/var/lib/proconsul >/etc/default/proconsul
    systemctl daemon-reload; systemctl start consul`)
  const observe = `systemctl is-active consul || systemctl is-enabled consul || readlink ${executable}`
  await sh(`dpkg --remove proconsul; test ! -e ${dropIn}`)
  assert.match(await sh(observe), new RegExp(`^(inactive|failed)\ndisabled\n${target}$`))
  await sh(`${INSTALL}; test -e ${dropIn}`)
  assert.equal(await sh(`readlink ${executable} ${executable}.before-proconsul`), `/usr/bin/consul\n${target}`)
})
