/** Takes one sample of a row at one deployment: performs its steps, times one, and checks the reply. */
import { spawn } from 'node:child_process'
import { createSocket } from 'node:dgram'
import { once } from 'node:events'
import { mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { connect } from 'node:net'
import { dirname, join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import dnsPacket, { type OptAnswer, type Packet } from 'dns-packet'
import { range, TOKEN } from './data.ts'
import { type Deployment, TIMEOUT_MS } from './deployment.ts'
import type { Inputs } from './inputs.ts'
import { type CommandStep, type DnsStep, fill, type HttpStep, type Row, type Step } from './row.ts'

/** Larger replies have no field that a later step needs. */
const PARSED_BYTES_MAX = 4096
/** Nothing tells that a blocking query has begun to wait. */
const BLOCKING_MS = 5
const DNS_TIMEOUT_MS = 10_000
const EXCERPT_CHARS = 300

export interface Reply {
  ms: number
  /** An HTTP body, a command's output, or the response code and answers of DNS as JSON. */
  content: Buffer
}

/** The samples of one row at one deployment. */
export class Sampler {
  readonly #row: Row
  readonly #deployment: Deployment
  readonly #values: Record<string, unknown>
  #isSetUp = false

  constructor(row: Row, deployment: Deployment) {
    this.#row = row
    this.#deployment = deployment
    this.#values = { ...deployment.values }
  }

  /** Throws if a step fails, or if the reply lacks what the row expects. */
  async take(inputs: Inputs): Promise<Reply> {
    const { step, setup = [], before = [], after = [], expected, woken } = this.#row
    Object.assign(this.#values, inputs)
    if (this.#row.redefinesServices) this.#deployment.defineServices(this.#fill('{fresh}'))
    try {
      for (const each of [...(this.#isSetUp ? [] : setup), ...before]) await this.#perform(each)
      this.#isSetUp = true
      const isRead = step.kind === 'http' && step.method === 'GET'
      const replies =
        woken === undefined ? [await this.#perform(step, !isRead)] : await this.#wake(step as HttpStep, woken)
      for (const each of after) await this.#perform(each)
      for (const { content } of replies) {
        const missing = expected.map(this.#fill).find((text) => !content.includes(text))
        if (missing !== undefined) throw new Error(`the reply lacks ${missing}: ${excerpt(content)}`)
      }
      return replies.reduce((last, each) => (each.ms > last.ms ? each : last))
    } catch (error) {
      throw new Error(`${this.#deployment.product.name}: ${(error as Error).message}`)
    } finally {
      if (step.kind === 'command') rmSync(this.#workingDirectory(), { recursive: true, force: true })
    }
  }

  readonly #fill = (content: object | string) =>
    fill(typeof content === 'string' ? content : JSON.stringify(content), this.#values)

  readonly #workingDirectory = () => join(this.#deployment.folder, 'work')

  /** @param keepsFields the fields of the reply become `{names}` */
  async #perform(step: Step, keepsFields = true): Promise<Reply> {
    if (step.kind === 'dns') return this.#query(step)
    const reply = await (step.kind === 'http' ? this.#request(step) : this.#run(step))
    const text = keepsFields && reply.content.length <= PARSED_BYTES_MAX ? String(reply.content) : ''
    if (/^\[?\{\s*"[A-Z].*\}\]?\s*$/s.test(text)) Object.assign(this.#values, fieldsOf(JSON.parse(text)))
    return reply
  }

  async #request(step: HttpStep): Promise<Reply & { head: string; arrivedAt: number }> {
    const { method, status = 200 } = step
    const path = this.#fill(step.path)
    const response = await this.#deployment.http[step.atServer ? 'server' : 'client'].exchange({
      method,
      path,
      body: step.bodyFile === undefined ? this.#fill(step.body ?? '') : readFileSync(this.#fill(step.bodyFile)),
      token: step.token && this.#fill(step.token),
      until: step.streams && this.#fill(this.#row.expected[0]!),
    })
    if (response.status !== status) throw new Error(`${method} ${path}: ${response.status} ${excerpt(response.body)}`)
    return { ...response, content: response.body }
  }

  async #wake(step: HttpStep, { watchers, write }: NonNullable<Row['woken']>): Promise<Reply[]> {
    const blockAfter = (head: string) => {
      const index = /^x-consul-index: (\d+)/im.exec(head)?.[1] ?? 1
      return this.#request({ ...step, path: `${step.path}${step.path.includes('?') ? '&' : '?'}index=${index}` })
    }
    const current = await blockAfter('')
    const shown = this.#fill(this.#row.expected[0]!)
    // A blocking query may return without the change. The request's timeout ends the wait for one that never shows.
    const watch = async () => {
      let reply = current
      while (!reply.content.includes(shown)) reply = await blockAfter(reply.head)
      return reply
    }
    const writing = sleep(BLOCKING_MS).then(() => this.#request(write))
    const [written, ...replies] = await Promise.all([writing, ...range(watchers).map(watch)])
    return replies.map(({ content, arrivedAt }) => ({ content, ms: arrivedAt - (written.arrivedAt - written.ms) }))
  }

  async #query({ name, type, tcp }: DnsStep): Promise<Reply> {
    const query: Packet = {
      id: 1,
      flags: dnsPacket.RECURSION_DESIRED,
      questions: [{ type, name: this.#fill(name) }],
      additionals: [{ type: 'OPT', name: '.', udpPayloadSize: 1232 } as OptAnswer],
    }
    const { ms, content } = await (tcp ? queryTcp : queryUdp)(this.#deployment.client.ports.dns, query)
    const { rcode, answers = [] } = dnsPacket.decode(content) as Packet & { rcode?: string }
    const records = answers.map((answer) => ('data' in answer ? answer.data : null))
    return {
      ms,
      content: Buffer.from(
        JSON.stringify({ rcode, records }, (_, value) =>
          value?.type === 'Buffer' ? String(Buffer.from(value.data)) : value,
        ),
      ),
    }
  }

  async #run({ line, files = {}, exitCode = 0 }: CommandStep): Promise<Reply> {
    const { product, client } = this.#deployment
    const cwd = this.#workingDirectory()
    mkdirSync(cwd, { recursive: true })
    for (const [name, content] of Object.entries(files)) {
      const path = join(cwd, this.#fill(name))
      mkdirSync(dirname(path), { recursive: true })
      writeFileSync(path, this.#fill(content))
    }
    const { PATH, HOME } = process.env
    const env = { PATH, HOME, CONSUL_HTTP_ADDR: `127.0.0.1:${client.ports.http}`, CONSUL_HTTP_TOKEN: TOKEN }
    const args = line.split(' ').map(this.#fill)
    const output: Buffer[] = []
    const startedAt = performance.now()
    const child = spawn(product.command, args, {
      cwd,
      env,
      stdio: ['ignore', 'pipe', 'pipe'],
      timeout: TIMEOUT_MS,
      killSignal: 'SIGKILL',
    })
    for (const stream of [child.stdout, child.stderr]) stream.on('data', (data: Buffer) => output.push(data))
    const [code] = await once(child, 'close')
    const ms = performance.now() - startedAt
    const content = Buffer.concat(output)
    if (code !== exitCode) throw new Error(`consul ${args.join(' ')}: exit code ${code}: ${excerpt(content)}`)
    return { ms, content }
  }
}

/** Also those of nested objects, and of the first item of each list. The outermost of a name wins. */
function fieldsOf(value: unknown): Record<string, unknown> {
  if (Array.isArray(value)) return fieldsOf(value[0])
  if (typeof value !== 'object' || value === null) return {}
  const own = Object.entries(value).filter(([name]) => /^[A-Z]/.test(name))
  return Object.fromEntries([...Object.values(value).flatMap((each) => Object.entries(fieldsOf(each))), ...own])
}

const excerpt = (content: Buffer) => JSON.stringify(content.toString('utf8', 0, EXCERPT_CHARS))

async function queryUdp(port: number, query: Packet): Promise<Reply> {
  const socket = createSocket('udp4')
  try {
    socket.connect(port, '127.0.0.1')
    await once(socket, 'connect')
    const message = dnsPacket.encode(query)
    const response = once(socket, 'message', { signal: AbortSignal.timeout(DNS_TIMEOUT_MS) })
    const sentAt = performance.now()
    socket.send(message)
    const [content] = await response
    return { ms: performance.now() - sentAt, content }
  } finally {
    socket.close()
  }
}

/** The time includes the connection, since resolvers open one for each query. */
async function queryTcp(port: number, query: Packet): Promise<Reply> {
  const message = dnsPacket.streamEncode(query)
  const sentAt = performance.now()
  const socket = connect({ port, host: '127.0.0.1', signal: AbortSignal.timeout(DNS_TIMEOUT_MS) })
  socket.write(message)
  let frame = Buffer.alloc(0)
  for await (const data of socket) {
    frame = Buffer.concat([frame, data])
    if (frame.length >= 2 && frame.length >= 2 + frame.readUInt16BE(0))
      return { ms: performance.now() - sentAt, content: frame.subarray(2) }
  }
  throw new Error('the DNS connection closed without a response')
}
