/** The third-party clients of the soak test: curl, dig, and the official Go client (`goclient/`). */
import { type ChildProcessWithoutNullStreams, execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { createInterface } from 'node:readline'
import type { Agent, Datacenter } from './datacenter.ts'

const TIMEOUT_SECONDS = 60
/** Ends each of curl's responses. No response body contains these control characters. */
const CURL_TRAILER = '\x1f%{http_code}\x1f%{http_version}\x1f%{num_connects}\x1f%{url}\x1e'

export interface CurlRequest {
  url: string
  /** Makes it a PUT. */
  body?: string
  /** Defaults to the management token. */
  token?: string
  /** The expected status; defaults to 200. */
  status?: number
}

interface GoResult {
  ID: number
  Error: string
  Connections: number
}

export class Clients {
  /** TCP connections opened, by client. */
  readonly connections = new Map<string, number>()
  private readonly datacenter: Datacenter
  private readonly env: Record<string, string>
  private readonly goProcess: ChildProcessWithoutNullStreams
  private readonly goCalls = new Map<number, (error: string) => void>()
  private lastGoCall = 0

  constructor(datacenter: Datacenter, goClient: string) {
    this.datacenter = datacenter
    // Without the user's proxy and Consul settings.
    this.env = { PATH: process.env.PATH ?? '' }
    const { caBundleFile: CONSUL_CACERT, managementToken: CONSUL_HTTP_TOKEN } = datacenter
    this.goProcess = spawn(goClient, { env: { CONSUL_CACERT, CONSUL_HTTP_TOKEN, CONSUL_HTTP_SSL: 'true' } })
    this.goProcess.stderr.pipe(process.stderr)
    createInterface({ input: this.goProcess.stdout }).on('line', (line) => {
      const result: GoResult = JSON.parse(line)
      this.count('Go client', result.Connections)
      this.goCalls.get(result.ID)!(result.Error)
      this.goCalls.delete(result.ID)
    })
    this.goProcess.once('close', () => {
      for (const settle of this.goCalls.values()) settle('the Go client exited')
    })
    this.goProcess.stdin.on('error', () => {})
  }

  async stop(): Promise<void> {
    if (this.goProcess.kill()) await once(this.goProcess, 'close')
  }

  /** Runs a scenario of the Go client against an agent. */
  go(Scenario: string, agent: Agent, Args: Record<string, string>): Promise<void> {
    return new Promise((resolve, reject) => {
      const settle = (error: string) => (error === '' ? resolve() : reject(new Error(`${agent.name}: ${error}`)))
      if (!this.goProcess.stdin.writable) return settle('the Go client exited')
      const ID = ++this.lastGoCall
      this.goCalls.set(ID, settle)
      this.goProcess.stdin.write(`${JSON.stringify({ ID, Scenario, Agent: agent.address, Args })}\n`)
    })
  }

  /**
   * Sends the requests in order from one curl process: over HTTP/1.1 with one connection each, over HTTP/2 with one per
   * agent.
   * @returns the response bodies
   */
  async curl(version: '1.1' | '2', requests: CurlRequest[]): Promise<string[]> {
    const { caBundleFile, managementToken } = this.datacenter
    const args = requests.flatMap(({ url, body, token = managementToken }) => [
      ...['--next', `--http${version}`, '--cacert', caBundleFile, '--capath', '/nonexistent'],
      ...['--max-time', String(TIMEOUT_SECONDS), '--write-out', CURL_TRAILER, '--header', `X-Consul-Token: ${token}`],
      ...(version === '1.1' ? ['--header', 'Connection: close'] : []),
      ...(body === undefined ? [] : ['--request', 'PUT', '--data-raw', body]),
      url,
    ])
    const output = await this.execute('curl', ['--disable', '--no-progress-meter', '--fail-early', ...args.slice(1)])
    const responses = output.split('\x1e').slice(0, -1)
    return responses.map((response, index) => {
      const [body = '', status, negotiated, connects, url] = response.split('\x1f')
      this.count(`curl HTTP/${version}`, Number(connects))
      if (Number(status) !== (requests[index]!.status ?? 200)) throw new Error(`${url}: ${status} ${body}`)
      if (negotiated !== version) throw new Error(`${url}: expected HTTP/${version}, got HTTP/${negotiated}`)
      return body
    })
  }

  /**
   * @param questions name and type of each query; over TCP each uses its own connection
   * @returns dig's output
   */
  async dig(agent: Agent, transport: 'udp' | 'tcp', questions: [name: string, type: string][]): Promise<string> {
    const server = [`@${agent.host}`, '-p', String(this.datacenter.ports.dns)]
    const options = [
      '+noall',
      '+comments',
      '+answer',
      '+tries=2',
      '+timeout=30',
      transport === 'tcp' ? '+tcp' : '+notcp',
    ]
    const output = await this.execute('dig', [...server, ...options, ...questions.flat()])
    if (transport === 'tcp') this.count('dig', questions.length)
    return output
  }

  private count(client: string, opened: number): void {
    this.connections.set(client, (this.connections.get(client) ?? 0) + opened)
  }

  private execute(command: string, args: string[]): Promise<string> {
    return new Promise((resolve, reject) => {
      execFile(command, args, { env: this.env }, (error, stdout, stderr) => {
        if (error === null) resolve(stdout)
        else reject(new Error(`${command} exited with ${error.code ?? error.signal}: ${(stderr || stdout).trim()}`))
      })
    })
  }
}
