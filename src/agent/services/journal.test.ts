/**
 * Interrupts each kind of registration at every disk operation, with a crash or an error, and checks what the next start
 * finds. An operation of `Disk` is atomic and durable, so the images between them are all that a power loss can leave.
 */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { suite, test } from 'node:test'
import { silentLog } from '../../base/logging/log.ts'
import { seededRandom } from '../../base/random.ts'
import { checkRegistration, PLAIN, service, ttl, web } from '../../core/local/local.testing.ts'
import { Local, type LocalInput } from '../../core/local/local.ts'
import { openDisk } from '../../host/disk/disk.ts'
import { SYSTEM_CLOCK } from '../../host/disk/hang-watch.ts'
import type { LocalDriver } from './driver.ts'
import { fileName, folderOf } from './file-names.ts'
import { localFiles } from './files.ts'
import { JOURNAL } from './journal.ts'

type Request = Parameters<LocalDriver['submit']>[0]
type Image = Map<string, Uint8Array>
/** Whether an operation fails, before or after it has taken effect. */
type Fault = (operation: number, isWrite: boolean) => 'before' | 'after' | false

/** The local state of an agent that has the service `configured` in its configuration. */
class Agent {
  /** The disk after each operation. */
  readonly images: Image[]
  fault: Fault = () => false
  #operations = 0
  #ticket = 0
  readonly #core = new Local({ ...PLAIN, random: seededRandom(1) })
  readonly files = localFiles(
    {
      readFile: async (name) => this.image.get(name),
      listFiles: async (folder) =>
        [...this.image.keys()].flatMap((name) => (folderOf(name) === folder ? name.slice(folder.length + 1) : [])),
      writeFile: (name, bytes) => this.#put(name, bytes),
      removeFile: (name) => this.#put(name),
    },
    SYSTEM_CLOCK,
    silentLog,
  )

  constructor(image: Image) {
    this.images = [image]
  }

  get image(): Image {
    return this.images.at(-1)!
  }

  get view(): string {
    const services = this.#core.services().map(({ service, token }) => `${service.ID} ${token}`)
    const checks = this.#core.checks().map(({ check, token }) => `${check.ServiceID}/${check.CheckID} ${token}`)
    return [...services, ...checks].sort().join()
  }

  async start(): Promise<void> {
    const files = await this.files.read()
    const services = [web({ service: service('configured') })]
    this.files.configure(['configured'])
    await this.submit({ kind: 'load', definitions: { services, checks: [], meta: {}, discardCheckOutput: false } })
    this.#step({ kind: 'restore', files, date: 0 })
    await this.files.written()
  }

  async submit(request: Request): Promise<boolean> {
    const ticket = ++this.#ticket
    this.#step({ ...request, ticket })
    const [{ status }] = await Promise.allSettled([this.files.written(ticket)])
    const ok = status === 'fulfilled'
    this.#step({ kind: 'written', ticket, ok })
    if (!ok) await this.files.written()
    return ok
  }

  #step(input: LocalInput): void {
    this.#core.step(0, input)
    for (const effect of this.#core.take()) if (effect.kind === 'store') this.files.store(effect.changes, effect.ticket)
  }

  async #put(name: string, bytes?: Uint8Array): Promise<void> {
    const fault = this.fault(this.#operations++, bytes !== undefined)
    const next = new Map(this.image)
    if (bytes === undefined) next.delete(name)
    else next.set(name, bytes)
    if (fault !== 'before') this.images.push(next)
    if (fault) throw new Error('the disk has failed')
  }
}

async function run(image: Image, requests: Request[] = [], fault?: Fault): Promise<Agent> {
  const agent = new Agent(image)
  if (fault) agent.fault = fault
  await agent.start()
  await Promise.all(requests.map((request) => agent.submit(request)))
  return agent
}

/** What a start finds. It must be the same on a read-only disk, and after a crash at any point of that start. */
async function recovered(image: Image): Promise<string> {
  const { view, images } = await run(image)
  assert.equal(images.at(-1)!.has(JOURNAL), false)
  for (const each of images) assert.equal((await run(each, [], () => 'before')).view, view)
  return view
}

/** The token tells the versions apart. */
function register(id: string, token: string, ids: string[], { hasSidecar = false, replaces = false } = {}): Request {
  const checks = (names: string[]) => names.map((name) => checkRegistration(name, ttl(60)))
  const proxy = service(`${id}-sidecar-proxy`, { LocallyRegisteredAsSidecar: true })
  return {
    kind: 'register-service',
    registration: web({ service: service(id), token, checks: checks(ids), replaceExistingChecks: replaces }),
    sidecar: hasSidecar ? web({ service: proxy, token, checks: checks(['proxy']) }) : undefined,
  }
}

const check = (id: string): Request => ({ kind: 'register-check', registration: checkRegistration(id, ttl(60)) })
const maintain = (enable: boolean): Request => ({ kind: 'maintain', service: 'web', enable, reason: '', token: '' })
const WEB = register('web', 'v1', ['a', 'b'])
const MESHED = register('web', 'v1', ['a'], { hasSidecar: true })
const BEAT: Request = { kind: 'update-check', id: 'a', status: 'passing', output: '', date: 0 }
const REMOVE: Request = { kind: 'deregister-service', id: 'web' }

const CASES: Record<string, [before: Request[], concurrent: Request[]]> = {
  'a new service': [[], [WEB]],
  'a new service with a sidecar': [[], [MESHED]],
  'a replacement': [[MESHED], [register('web', 'v2', ['a', 'c'], { hasSidecar: true })]],
  'further checks': [[WEB], [register('web', 'v1', ['c', 'd'])]],
  'replace-existing-checks': [[WEB, BEAT], [register('web', 'v2', ['c'], { replaces: true })]],
  'an ID in another case': [[WEB], [register('WEB', 'v2', ['a'])]],
  "a service that takes another's check": [[WEB], [register('api', 'v2', ['a'])]],
  'the replacement of a configured service': [[], [register('configured', '', ['a', 'b'])]],
  'a removal in maintenance': [[WEB, BEAT, maintain(true)], [REMOVE]],
  'a removal with a sidecar': [[MESHED], [REMOVE]],
  'the replacement of a standalone check': [[check('a'), BEAT], [check('A')]],
  'the removal of a standalone check': [[check('a'), BEAT], [{ kind: 'deregister-check', id: 'a' }]],
  maintenance: [[WEB], [maintain(true), maintain(false)]],
  'concurrent requests': [[], [MESHED, register('api', 'v1', ['x']), BEAT, REMOVE, register('web', 'v2', ['b'])]],
}

const faultsAt = (at: number): Fault[] => [
  (operation) => operation === at && 'before',
  (operation) => operation === at && 'after',
  (operation) => operation >= at && 'before',
]

for (const [name, [before, requests]] of Object.entries(CASES)) {
  suite(name, () => {
    async function prepare() {
      const { image, view } = await run(new Map(), before)
      const views = [view]
      for (const i of requests.keys()) views.push((await run(image, requests.slice(0, i + 1))).view)
      return { image, views, images: (await run(image, requests)).images }
    }

    test('a crash leaves whole requests, in their order', async () => {
      const { views, images } = await prepare()
      let reached = 0
      for (const image of images) {
        const view = await recovered(image)
        reached = views.indexOf(view, reached)
        assert.notEqual(reached, -1, view)
      }
      assert.equal(views[reached], views.at(-1))
    })

    test('after an error, the disk agrees with the agent', async () => {
      const { image, views, images } = await prepare()
      for (const fault of [...images.keys()].flatMap(faultsAt)) {
        const agent = await run(image, requests, fault)
        agent.fault = () => false
        await agent.files.close()
        assert.equal((await run(agent.image)).view, agent.view)
        if (requests.length > 1 || requests[0] === REMOVE) continue
        for (const each of agent.images) assert.ok(views.includes((await run(each)).view))
      }
    })
  })
}

test('a service is deregistered on a disk that became full at any point of another registration', async () => {
  const { image } = await run(new Map(), [MESHED, register('api', 'v1', ['x'])])
  for (let at = 0; at < 3; at++) {
    const agent = await run(image, [register('api', 'v2', ['x'])], (n, isWrite) => n >= at && isWrite && 'before')
    assert.equal(await agent.submit(REMOVE), true)
    assert.equal(await recovered(agent.image), 'api v1,api/x v1,configured ')
  }
})

test('a reader that ignores the journal finds no service without its check', async () => {
  const { images } = await run(new Map(), [MESHED, register('web', 'v2', ['c'], { replaces: true }), REMOVE])
  for (const image of images) {
    image.delete(JOURNAL)
    const { view } = await run(image)
    for (const id of ['web', 'web-sidecar-proxy']) assert.equal(view.includes(`${id} `), view.includes(`${id}/`), view)
  }
})

test('a new service costs one write per file, and its repetition none', async () => {
  assert.equal((await run(new Map(), [WEB, WEB])).images.length - 1, 3)
})

test('the journal is encrypted at rest, and is rolled back', async (t) => {
  const folder = await mkdtemp(join(tmpdir(), 'proconsul-journal-'))
  t.after(() => rm(folder, { recursive: true }))
  const keyFile = join(folder, 'keys')
  await writeFile(keyFile, randomBytes(32).toString('base64'), { mode: 0o600 })
  const { image } = await run(new Map(), [register('web', 'old-secret', ['a'])])
  const { images } = await run(image, [register('web', 'new-secret', ['a'])])
  const disk = await openDisk(join(folder, 'data'), silentLog, { keyFile, enabled: true })
  try {
    for (const file of images.at(-2)!) await disk.writeFile(...file)
    assert.doesNotMatch(await readFile(join(folder, 'data', JOURNAL), 'latin1'), /secret/)
    const files = localFiles(disk, SYSTEM_CLOCK, silentLog)
    await files.read()
    await files.close()
    assert.match(Buffer.from((await disk.readFile(fileName('services', 'web')))!).toString(), /old-secret/)
  } finally {
    await disk.close()
  }
})
