/** `consul doctor` finds nothing in the cluster of the guide, on any machine, idle or under load. */
import assert from 'node:assert/strict'
import { after, test } from 'node:test'
import { CONFIG_DIR } from '../../support/doctor/agents.ts'
import { type Cluster, RUNNING, startCluster } from '../../support/doctor/cluster.ts'
import { examine, isClean, skip, WITHOUT_DOCTOR } from '../../support/doctor/table.ts'

/** Writes 1 KiB values on 8 connections until /run/load.stop exists, and prints how many were stored. */
const LOAD = `const request = { method: "PUT", headers: { "X-Consul-Token": process.env.CONSUL_HTTP_TOKEN }, body: "x".repeat(1024) }
let stored = 0
async function write() {
  while (!fs.existsSync("/run/load.stop")) {
    const response = await fetch("http://127.0.0.1:8500/v1/kv/load/" + (stored % 1000), request)
    if ((await response.text()).trim() === "true" && ++stored === 100) fs.writeFileSync("/run/load.started", "")
  }
}
Promise.all(Array.from({ length: 8 }, write)).then(() => console.log(String(stored)))`

let shared: Cluster | undefined
after(() => shared?.stop())

/** Each examination must be clean at its first attempt. */
async function assertNoFinding(cluster: Cluster): Promise<void> {
  if (WITHOUT_DOCTOR) return cluster.healthy()
  for (const machine of RUNNING) {
    const terminal = cluster.logIn(machine)
    try {
      for (const args of [[], [CONFIG_DIR]]) {
        const examination = await examine(cluster, machine, terminal, args)
        assert.ok(isClean(examination), `${machine}$ consul doctor ${args}\n${examination.output}`)
      }
    } finally {
      await terminal.close()
    }
  }
}

test('healthy: no machine has a finding', { skip }, async () => {
  shared ??= await startCluster()
  await assertNoFinding(shared)
})

test('healthy: no machine has a finding under write load', { skip }, async () => {
  shared ??= await startCluster()
  const load = shared.run('web-1', `'${process.execPath}' -e '${LOAD}'`)
  try {
    await shared.shows('web-1', 'ls /run', /load\.started/)
    await assertNoFinding(shared)
  } finally {
    await shared.sh('web-1', 'touch /run/load.stop')
  }
  const { stdout, stderr } = await load
  assert.ok(Number(stdout) > 100, stdout + stderr)
})
