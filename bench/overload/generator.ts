/** The heavy tenant, in a thread of its own so that it does not delay the modest one. Each message is one phase. */
import { Agent, type OutgoingHttpHeaders, request as plainRequest } from 'node:http'
import { type ClientHttp2Session, connect, constants } from 'node:http2'
import { request as secureRequest } from 'node:https'
import { parentPort, workerData } from 'node:worker_threads'
import { KINDS, type Request } from './kinds.ts'

export interface Target {
  kind: string
  prepared: string
  port: number
  token: string
}

export interface Phase {
  ms: number
  /** Requests in flight. An arrival beyond that is not sent. */
  connections: number
  /** Absent for a closed loop. */
  perSecond?: number
  timeoutMs: number
}

export interface Counts {
  sent: number
  /** Within the phase. */
  succeeded: number
  /** With 403, 429 or 503. */
  refused: number
  timedOut: number
  failed: number
  firstError?: string
}

const { kind: name, prepared, port, token } = workerData as Target
const kind = KINDS[name]!
const agent = new Agent({ keepAlive: true, maxFreeSockets: Number.POSITIVE_INFINITY })
let serial = 0

const sessions: ClientHttp2Session[] = []

/** The status, `timeout`, or the message of a network error. */
type Outcome = number | string

function send(phaseTimeoutMs: number): Promise<Outcome> {
  const n = serial++
  const request = { token, timeoutMs: phaseTimeoutMs, ...kind.request(n, prepared) }
  const headers = request.token === '' ? {} : { 'x-consul-token': request.token }
  if (kind.multiplexed === undefined) return sendAlone(request, headers)
  return sendInStream(request, headers, n % kind.multiplexed.connections)
}

/** A stream that is not answered in time is reset, and its connection stays. */
function sendInStream({ method, path, body, timeoutMs }: Request, headers: OutgoingHttpHeaders, slot: number) {
  if (sessions[slot] === undefined || sessions[slot].closed || sessions[slot].destroyed) {
    const options = { rejectUnauthorized: false, maxSessionMemory: 1024 }
    // Its streams report the error.
    sessions[slot] = connect(`https://127.0.0.1:${port}`, options).on('error', () => {})
  }
  const stream = sessions[slot].request({ ':method': method, ':path': path, ...headers })
  return new Promise<Outcome>((resolve) => {
    let outcome: Outcome | undefined
    const timer = setTimeout(() => {
      resolve('timeout')
      stream.close(constants.NGHTTP2_CANCEL)
    }, timeoutMs)
    stream.on('response', (response) => (outcome = response[':status']))
    stream.on('error', ({ message }) => (outcome ??= message))
    stream.on('close', () => {
      clearTimeout(timer)
      resolve(outcome ?? 'stream closed')
    })
    stream.resume().end(body)
  })
}

function sendAlone({ method, path, body, timeoutMs }: Request, headers: OutgoingHttpHeaders): Promise<Outcome> {
  const options = { host: '127.0.0.1', port, method, path, headers }
  return new Promise((resolve) => {
    // Like the other load generators, it does not verify the server's certificate.
    const sent = kind.connects
      ? secureRequest({ ...options, agent: false, rejectUnauthorized: false })
      : plainRequest({ ...options, agent })
    const settle = (outcome: Outcome) => {
      clearTimeout(timer)
      resolve(outcome)
    }
    const timer = setTimeout(() => {
      settle('timeout')
      sent.destroy()
    }, timeoutMs)
    sent.on('error', ({ message }) => settle(message))
    sent.on('response', (response) => response.on('end', () => settle(response.statusCode!)).resume())
    sent.end(body)
  })
}

function run({ ms, connections, perSecond, timeoutMs }: Phase): Promise<Counts> {
  const counts: Counts = { sent: 0, succeeded: 0, refused: 0, timedOut: 0, failed: 0 }
  const startedAt = performance.now()
  let [inFlight, arrivals] = [0, 0]
  let isOver = false

  async function start(): Promise<void> {
    inFlight++
    counts.sent++
    const outcome = await send(timeoutMs)
    inFlight--
    if (outcome === 200) counts.succeeded++
    else if (outcome === 403 || outcome === 429 || outcome === 503) counts.refused++
    else if (outcome === 'timeout') counts.timedOut++
    else {
      counts.failed++
      counts.firstError ??= String(outcome)
    }
    if (perSecond === undefined && !isOver) void start()
  }

  return new Promise((resolve) => {
    const timer = setInterval(() => {
      const elapsedMs = performance.now() - startedAt
      isOver = elapsedMs >= ms
      if (isOver) {
        clearInterval(timer)
        resolve({ ...counts })
        // Their streams would outlast the recovery.
        for (const session of sessions) session.destroy()
        return
      }
      const due = perSecond === undefined ? connections : (elapsedMs * perSecond) / 1000
      for (; arrivals < due; arrivals++) if (inFlight < connections) void start()
    }, 2)
  })
}

parentPort!.on('message', async (phase: Phase) => parentPort!.postMessage(await run(phase)))
