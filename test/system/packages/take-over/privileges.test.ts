/** What the agent's user does with its processes gives it nothing in a take-over, and a dry run changes nothing. */
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { directive } from '../../../../src/tools/take-over/unit-file.ts'
import { ZIP_IN_USR_LOCAL as ZIP } from '../layouts/index.ts'
import { systemdUnavailable } from '../systemd-machine.ts'
import { INSTALL, LOCAL, OVERRIDE, openScene, type Scene, until } from './scene.ts'

const AGENT = `agent -config-dir=${ZIP.configDir}`
/** Every file outside the agent's own data, with its owner and content, and every unit that is loaded. */
const MACHINE = `find /etc /opt/consul /srv /usr/local/bin /usr/bin/consul* /var/lib/proconsul* /run/systemd/system \\
    -path '${ZIP.dataDir}/*' -prune -o -printf '%p %y %m %u:%g %l' '!' -type d -printf ' %i %C@' , -printf '\\n' | sort
  systemctl list-units --all --type=service --plain --no-legend`

async function startThrough({ machine, sh }: Scene, script: string, args = ''): Promise<void> {
  await machine.write('/srv/start', `#!/bin/sh\n${script}\n`, '755')
  await machine.write(OVERRIDE, `[Service]\nKillSignal=SIGKILL\nExecStart=\nExecStart=/srv/start ${args}\n`)
  await sh(`systemctl daemon-reload; systemctl restart consul; ${until(`${LOCAL}/status/leader`, '8300')}`)
}

suite('as root', { skip: systemdUnavailable() || ZIP.missing, timeout: 900_000 }, () => {
  test('an installation and a dry run change nothing, and run no wrapper', async (t) => {
    const scene = await openScene(t, ZIP, 'server', { peerCount: 0 })
    const { sh, succeeds, pid } = scene
    await startThrough(scene, `echo "$*" >>${ZIP.configDir}/runs; exec ${ZIP.executable} "$@"`, AGENT)
    const operators = `find ${ZIP.configDir} /srv /usr/local/bin ${ZIP.unitFile} ${OVERRIDE} -printf '%p %m %u:%g %C@\\n' | sort`
    const before = [await sh(operators), await pid()]
    await succeeds(INSTALL)
    assert.deepEqual([await sh(operators), await pid()], before)
    await sh(`install -d -m 700 /srv/empty; (${MACHINE}) >/root/installed`)
    for (const newDir of ['/var/lib/proconsul', '/srv/empty', '/srv/not/yet', `${ZIP.dataDir}/proconsul`]) {
      await succeeds(`proconsul-take-over -dry-run ${ZIP.dataDir} ${newDir}`)
      await sh(`test ! -e ${ZIP.dataDir}/proconsul; (${MACHINE}) | diff /root/installed -`)
    }
    assert.equal(await sh(`cat ${ZIP.configDir}/runs`), AGENT)
  })

  test("a take-over trusts neither the agent's working directory nor its executable", async (t) => {
    const scene = await openScene(t, ZIP, 'server', { peerCount: 0 })
    const { sh, run, succeeds } = scene
    await succeeds(INSTALL)
    const named = `"${ZIP.dataDir}/$(printf 'x\\nExecStartPre=+touch planted')"`
    await startThrough(scene, `mkdir ${named}; cd ${named}; exec ${ZIP.executable} ${AGENT}`)
    await sh(`mkdir ${ZIP.dataDir}/x`)
    const { output } = await run('proconsul-take-over -dry-run')
    assert.equal(await sh(`find ${ZIP.dataDir} -name planted`), '')
    assert.match(output, /cannot name the agent's working directory/)

    // The user replaces the agent with programs of its choice, which keep its files open.
    await sh(`rm ${OVERRIDE}; systemctl daemon-reload`)
    const pose = async (program: string, then: string) => {
      await scene.machine.write(`${ZIP.dataDir}/agent`, 'exec 3<raft/raft.db; echo >posing; read line <fifo\n')
      await scene.machine.write('/srv/start', `#!/bin/sh\ncd ${ZIP.dataDir}; exec ${program} ${AGENT}\n`, '755')
      await scene.machine.write(OVERRIDE, '[Service]\nKillSignal=SIGKILL\nExecStart=\nExecStart=/srv/start\n')
      await sh(`cd ${ZIP.dataDir}; rm -f posing fifo; mkfifo fifo; systemctl daemon-reload; systemctl restart consul
        until [ -e posing ]; do sleep 0.1; done; ${then}`)
      return (await run('proconsul-take-over -dry-run -force')).output
    }
    assert.match(await pose('/usr/bin/dash', 'true'), /"\/usr\/bin\/dash", which is not Consul/)
    await sh(`install -o consul /usr/bin/dash ${ZIP.dataDir}/consul`)
    await pose(`${ZIP.dataDir}/consul`, `rm ${OVERRIDE}`)
    await succeeds(`cp ${ZIP.executable} /srv/genuine; proconsul-take-over -force`)
    await sh(`cmp /srv/genuine ${ZIP.executable}.before-proconsul`)
  })

  test('systemd reads every value as it was given', async (t) => {
    const { machine, sh } = await openScene(t, ZIP, 'server', { peerCount: 0 })
    const words = ['a\nUser=root', '%n %%', '$HOME', `$\{HOME}`, `"'`, '\\', ';', '-x', '', '\r\t\x01\x85', 'é #']
    const lines = [
      directive('Environment', ...words.map((word, at) => `V${at}=${word}`)),
      directive('StandardOutput', 'file:/srv/100% $x'),
      directive(
        'ExecStart',
        '/usr/bin/sh',
        '-c',
        `printf '%s\\0' "$@" ${words.map((_, at) => `"$V${at}"`).join(' ')}`,
        'sh',
        ...words,
      ),
    ]
    await machine.write('/etc/systemd/system/words.service', `[Service]\nType=oneshot\n${lines.join('\n')}\n`)
    const printed = await sh(`systemctl start words; base64 '/srv/100% $x'`)
    assert.deepEqual(Buffer.from(printed, 'base64').toString().split('\0'), [...words, ...words, ''])
  })
})
