/** The agent's user gains nothing by a change between two of root's system calls, or from a process that root starts. */
import assert from 'node:assert/strict'
import { ROOT } from '../../support/process.ts'
import { AS_AGENT, privilegeTest } from './machine.ts'

/** A command that runs `code` with the exports of a module as `module`. Before that, `patch` may change `fs`. */
const withModule = (path: string, patch: string, code: string) => `${process.execPath} --input-type=module <<'END'
import fs from 'node:fs'
import { syncBuiltinESMExports } from 'node:module'
const module = await import('${ROOT}/src/${path}')
const real = { ...fs }
${patch}
syncBuiltinESMExports()
${code}
END`

privilegeTest("a link that appears late does not make a third user the data's reader", ({ sh }) => {
  sh(`install -d -o 54321 /srv/third; ${AS_AGENT} ln -s /srv/third /opt/consul/raft`)
  const hideLink = `fs.lstatSync = (path) => real.lstatSync(path.replace(/raft$/, 'gone'))`
  const reader = sh(
    withModule('tools/migrate/as-root.ts', hideLink, `console.log(module.userOfData('/opt/consul').uid)`),
  )
  assert.equal(reader, sh('id -u consul'))
})

privilegeTest('a process that becomes set-ID while it is read is no agent', ({ sh }) => {
  sh(`cp /bin/sh /srv/consul; echo 'echo ready; read line' >/srv/agent`)
  const becomeSetId = `fs.readFileSync = (path, ...rest) => {
    if (String(path).endsWith('/status')) real.chmodSync('/srv/consul', 0o4755)
    return real.readFileSync(path, ...rest)
  }`
  const code = `const child = (await import('node:child_process')).spawn('/srv/consul', ['agent'], { cwd: '/srv' })
    await new Promise((resolve) => child.stdout.once('data', resolve))
    console.log(module.agentOf(child.pid)?.product, fs.statSync('/srv/consul').mode.toString(8))
    child.kill()`
  assert.equal(sh(withModule('tools/take-over/processes.ts', becomeSetId, code)), 'undefined 104755')
})

privilegeTest("a file is read as the agent's user in a session of its own", ({ sh }) => {
  sh(`mkdir /srv/bin; printf '#!/bin/sh\\necho $$ $(cut -d " " -f 6 /proc/$$/stat)\\n' >/srv/bin/cat; chmod 755 /srv/bin/cat
    ${AS_AGENT} ln -s /etc/passwd /etc/consul.d/link`)
  const read = `console.log(module.rootConfigDisk().read('/etc/consul.d/link'))`
  assert.match(sh(`PATH=/srv/bin:$PATH ${withModule('cli/cluster/root-files.ts', '', read)}`), /^(\d+) \1$/)
})

privilegeTest("a saved Consul that links into the user's directory is not mounted", ({ sh }) => {
  sh('touch /srv/consul /opt/consul/consul; ln -s /opt/consul/consul /srv/consul.before-proconsul')
  const plan = `{ unit: 'consul.service', executable: '/srv/consul', owner: fs.statSync('/opt/consul') }`
  assert.equal(sh(withModule('tools/take-over/files.ts', '', `console.log(module.pinConsul(${plan}))`)), 'false')
})
