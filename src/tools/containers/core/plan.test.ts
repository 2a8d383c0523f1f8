/** The planner against a model of the agent: examples, and random histories in which passes are missed or cut short. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from '../../../../test/support/fast-check.ts'
import { FORWARDED_META } from '../../../model/catalog/check-settings.ts'
import type { Container } from './container.ts'
import { aContainer, LATER, ModelAgent, published, STARTED } from './model.testing.ts'
import { NEW_CONTAINER_MS } from './plan.ts'

const WEB = { SERVICE_NAME: 'web' }
const ids = (services: { ID: string }[]) => services.map(({ ID }) => ID).sort()

function agentWith(...containers: Container[]): ModelAgent {
  const agent = new ModelAgent()
  agent.sync(containers)
  agent.probe()
  return agent
}

test('a new container is probed every second for a minute, and keeps its status afterwards', () => {
  const [agent, containers, start] = [new ModelAgent(), [aContainer('a', WEB)], Date.parse(STARTED)]
  const intervalAt = (now: number) => {
    const [step] = agent.sync(containers, {}, now).changes[0]!.steps
    return step?.kind === 'register' && step.service.Checks![1]!.Interval
  }
  assert.equal(intervalAt(start), '1s')
  assert.deepEqual([agent.passing(), agent.plan(containers, {}, start).reviewAt], [[], start + NEW_CONTAINER_MS])
  agent.probe()
  assert.equal(intervalAt(start + NEW_CONTAINER_MS), '5s')
  assert.equal(agent.passing().length, 1)
})

test('a crashed container stays as critical without a probe, and must pass one after its restart', () => {
  const container = aContainer('a', WEB)
  const agent = agentWith(container)
  agent.sync([{ ...container, state: 'crashed', exit: 'exited with code 3', ports: [] }])
  assert.deepEqual(
    [...agent.checks.values()].map(({ Status, Output }) => [Status, Output]),
    [['critical', 'The container exited with code 3.']],
  )
  agent.sync([{ ...container, startedAt: new Date(LATER).toISOString() }])
  assert.deepEqual(agent.passing(), [])
})

test('an engine that restarts its HEALTHCHECK takes no container out', () => {
  const container = aContainer('a', WEB, { health: 'healthy' })
  const agent = agentWith(container)
  assert.deepEqual(agent.plan([{ ...container, health: 'starting' }]).changes, [])
  agent.sync([{ ...container, health: 'starting', startedAt: new Date(LATER).toISOString() }])
  assert.deepEqual(agent.passing(), [])
})

test('a container that cannot be inspected keeps its instance and its ID', () => {
  const labels = { ...WEB, SERVICE_ID: 'one' }
  const plan = agentWith(aContainer('a', labels)).plan([aContainer('b', labels)], {}, LATER, ['id-a'])
  assert.deepEqual(plan.changes, [])
  assert.match(plan.notes.get('id-b')![0]!, /cannot be inspected/)
})

test('an instance from before the boot is critical until its container is inspected', () => {
  const container = aContainer('a', WEB)
  const agent = agentWith(container)
  agent.sync([], { bootId: 'second' }, LATER, ['id-a'])
  agent.probe()
  assert.deepEqual([agent.services.size, agent.passing()], [1, []])
  agent.sync([{ ...container, startedAt: new Date(LATER).toISOString() }], { bootId: 'second' })
  agent.probe()
  assert.deepEqual(ids(agent.passing()), ['h:a:80'])
})

test('a rename waits for the end of maintenance', () => {
  const container = aContainer('a', WEB)
  const agent = agentWith(container)
  agent.checks.set('maintenance', {
    ...agent.checks.get('service:h:a:80')!,
    CheckID: 'maintenance',
    Status: 'critical',
  })
  agent.sync([{ ...container, name: 'b' }])
  assert.deepEqual([[...agent.services.keys()], agent.passing()], [['h:a:80'], []])
  agent.checks.delete('maintenance')
  agent.sync([{ ...container, name: 'b' }])
  assert.deepEqual(ids(agent.passing()), ['h:b:80'])
})

test("another's instance is taken only with -adopt, and gets no default check", () => {
  const [agent, containers] = [new ModelAgent(), [aContainer('a', WEB)]]
  agent.perform({ kind: 'register', service: { ID: 'h:a:80', Name: 'web', Port: 8080 } })
  assert.match(agent.sync(containers).notes.get('id-a')![0]!, /in use by the service web, which -adopt would take over/)
  agent.sync(containers, { adopts: true })
  assert.deepEqual([[...agent.checks.keys()], ids(agent.passing())], [['container:h:a:80'], ['h:a:80']])
  assert.deepEqual(agent.plan(containers).changes, [])
  assert.match(agent.plan(containers, { owner: 'podman', adopts: true }).notes.get('id-a')![0]!, /-owner=docker/)
})

/** With an instance of registrator's, whose check passes. */
function agentToAdopt(Port = 8080, Checks = [{ CheckID: 'service:h:a:80', Name: 'theirs' }]): ModelAgent {
  const agent = new ModelAgent()
  agent.perform({ kind: 'register', service: { ID: 'h:a:80', Name: 'web', Port, Checks } })
  agent.probe()
  return agent
}

test('an adopted instance keeps its check until its container starts again', () => {
  const cases: Container['labels'][] = [{ SERVICE_CHECK_HTTP: '/redirects' }, { SERVICE_CHECK_SCRIPT: 'true' }]
  for (const labels of cases) {
    const [agent, container] = [agentToAdopt(), aContainer('a', { ...WEB, ...labels })]
    const probeName = () => agent.checks.get('service:h:a:80')?.Name
    agent.sync([container], { adopts: true })
    assert.deepEqual([probeName(), ids(agent.passing()), agent.plan([container]).changes], ['theirs', ['h:a:80'], []])
    agent.sync([{ ...container, startedAt: new Date(LATER).toISOString() }])
    assert.equal(probeName(), labels.SERVICE_CHECK_HTTP && 'HTTP')
  }
})

test('an adopted instance gets no check that starts as critical', () => {
  for (const port of [8080, 1]) {
    const agent = agentToAdopt(port, [])
    agent.sync([aContainer('a', { ...WEB, SERVICE_CHECK_GRPC: 'true' })], { adopts: true })
    assert.deepEqual([ids(agent.passing()), agent.checks.has('service:h:a:80')], [['h:a:80'], port === 1])
  }
})

test("an adopted instance's HEALTHCHECK counts once it has passed", () => {
  const agent = agentToAdopt()
  const passes = (fields: Partial<Container>) => {
    agent.sync([aContainer('a', WEB, fields)], { adopts: true })
    assert.deepEqual(agent.plan([aContainer('a', WEB, fields)]).changes, [])
    return agent.passing().length === 1
  }
  const history = ['unhealthy', 'starting', 'unhealthy', 'healthy', 'unhealthy'] as const
  assert.deepEqual(
    history.map((health) => passes({ health })),
    [true, true, true, true, false],
  )
})

const NAMES = ['a', 'b', 'c', 'd']
const slot = fc.record({
  // Each is a new container, a new run, or a new name.
  generation: fc.nat(1),
  run: fc.nat(1),
  shift: fc.constantFrom('', '', 'x'),
  state: fc.constantFrom<Container['state']>('running', 'running', 'running', 'paused', 'crashed', 'stopped'),
  health: fc.constantFrom<Container['health']>('none', 'healthy', 'unhealthy', 'starting'),
  labels: fc.constantFrom<Container['labels']>(
    ...[WEB, WEB, { ...WEB, SERVICE_CHECK_TCP: 'false' }, { ...WEB, SERVICE_CHECK_INTERVAL: 'bad' }, {}],
    ...['one', 'ONE', 'db', 'DB', 'db:1'].map((SERVICE_ID) => ({ ...WEB, SERVICE_ID })),
  ),
})
const world = fc.array(fc.option(slot, { nil: undefined }), { minLength: 4, maxLength: 4 }).map((slots) =>
  slots.flatMap((each, at) => {
    if (each === undefined) return []
    const { generation, run, shift, labels, ...fields } = each
    const startedAt = new Date(LATER - run * 2 * NEW_CONTAINER_MS).toISOString()
    const id = `${NAMES[at]}${generation}`
    return aContainer(NAMES[at] + shift, labels, {
      ...fields,
      id,
      startedAt,
      ports: [published(80, 8000 + at + 10 * run)],
    })
  }),
)

test('one pass converges after any history, and no step touches a stranger or takes a healthy container out', async () => {
  const history = fc.array(fc.tuple(world, fc.option(fc.nat(6)), fc.boolean()), { minLength: 1, maxLength: 6 })
  await fc.assert(
    fc.property(history, (rounds) => {
      const agent = new ModelAgent()
      agent.perform({ kind: 'register', service: { ID: 'db', Name: 'db', Checks: [{ CheckID: 'service:db:1' }] } })
      const stranger = () => [agent.services.get('db'), agent.checks.get('service:db:1')?.ServiceID]
      const before = structuredClone(stranger())
      const owners = () => agent.passing().map(({ Meta }) => `${Meta?.['container-id']} ${Meta?.['container-started']}`)
      for (const [containers, stepsMax, probes] of rounds) {
        const { changes, notes } = agent.plan(containers)
        const isUp = ({ state, health }: Container) => state === 'running' && health !== 'unhealthy'
        const usual = containers.filter(({ id, labels }) => labels.SERVICE_NAME && !labels.SERVICE_ID && !notes.has(id))
        const staying = usual
          .filter(isUp)
          .map(({ id, startedAt }) => `${id} ${startedAt}`)
          .filter((each) => owners().includes(each))
        const hadProbe = (owner: string) =>
          agent
            .passing()
            .some(({ Meta }) => owner.startsWith(`${Meta?.['container-id']} `) && Meta?.['container-probe'])
        const guarded = staying.filter(hadProbe)
        const steps = changes.flatMap((change) => change.steps)
        for (const step of steps.slice(0, stepsMax ?? undefined)) {
          agent.perform(step)
          assert.deepEqual(stranger(), before)
          for (const owner of guarded) assert.ok(owners().includes(owner), `${owner} was taken out`)
        }
        if (stepsMax === null) {
          assert.deepEqual(agent.plan(containers).changes, [])
          agent.probe()
          checkEqual(agent, containers, usual)
        } else if (probes) agent.probe()
      }
    }),
    { numRuns: Number(process.env.FUZZ_RUNS ?? 1500) },
  )
})

/** @param usual the containers whose labels are valid, and choose no ID */
function checkEqual(agent: ModelAgent, containers: Container[], usual: Container[]): void {
  const passing = new Set(ids(agent.passing()))
  const services = [...agent.services.values()].filter(({ ID }) => ID !== 'db')
  assert.equal(new Set([...agent.services.keys()].map((id) => id.toLowerCase())).size, agent.services.size)
  for (const { ID, Meta, Port } of services) {
    const container = containers.find(({ id }) => id === Meta!['container-id'])
    assert.ok(container !== undefined && container.state !== 'stopped', `${ID} dangles`)
    if (!passing.has(ID)) continue
    assert.ok(container.state === 'running' && container.health !== 'unhealthy', `${ID} passes`)
    assert.equal(Port, container.ports[0]!.bindings[0]!.port)
  }
  for (const { name, state, health } of usual) {
    if (state === 'running' || state === 'paused') assert.ok(agent.services.has(`h:${name}:80`))
    if (state === 'running' && (health === 'none' || health === 'healthy')) assert.ok(passing.has(`h:${name}:80`))
  }
}

test('the default TCP check of a forwarded port is marked for the agent', () => {
  const markOf = (container: Container, settings = {}) => {
    const [step] = new ModelAgent().plan([container], settings).changes[0]!.steps
    return step?.kind === 'register' && step.service.Meta?.[FORWARDED_META]
  }
  const rootless = { forwardsPorts: true }
  const web = aContainer('a', WEB, { addresses: { bridge: '172.17.0.2' } })
  assert.equal(markOf(web, rootless), 'true')
  assert.equal(markOf({ ...web, networkMode: 'pasta' }), 'true')
  assert.equal(markOf(web, { hostAddress: '127.0.0.1' }), '172.17.0.2:80')
  assert.equal(markOf(web), undefined)
  assert.equal(markOf(web, { ...rootless, internal: true }), undefined)
  for (const [label, value] of [
    ['SERVICE_CHECK_TCP', 'true'],
    ['SERVICE_CHECK_HTTP', '/'],
  ] as const)
    assert.equal(markOf(aContainer('a', { ...WEB, [label]: value }), rootless), undefined)
})

test('a container is critical from its stop signal on, and passes again if it outlives the timeout', () => {
  const agent = new ModelAgent()
  const running = aContainer('c', { SERVICE_NAME: 'web' })
  agent.sync([running])
  const stoppingUntil = Date.parse(running.startedAt) + 3_600_000
  const stopping = [{ ...running, stoppingUntil }]
  const { changes, reviewAt } = agent.plan(stopping, {}, stoppingUntil - 1)
  const output = 'The container is stopping.'
  assert.deepEqual(changes[0]?.steps, [{ kind: 'update-check', id: 'container:h:c:80', status: 'critical', output }])
  assert.equal(reviewAt, stoppingUntil)
  assert.deepEqual(agent.plan(stopping, {}, stoppingUntil).changes, [])
})
