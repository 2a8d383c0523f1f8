/**
 * Docker checks: runs a command in a container through the Docker Engine API, on its default socket or at DOCKER_HOST.
 * Sources: https://docs.docker.com/engine/api/v1.40/#tag/Exec; Consul's agent/checks/docker.go.
 */

import { messageOf } from '../../base/message-of.ts'
import { timeoutSignal } from '../../base/time/timers.ts'
import type { Probe, ProbeResult } from '../../model/catalog/check-settings.ts'
import { type EngineAddress, engineAt } from '../http-client/engine-address.ts'
import { openRequest, send } from '../http-client/node-http.ts'
import { dialTcp } from '../net/dial.ts'
import { DEFAULT_DOCKER_HOST } from '../process/platform/os.ts'
import { dialErrorText } from './errors.ts'
import { Tail } from './tail.ts'

/** Total dial time to split among the addresses of the engine's host name. */
const DIAL_MS = 10_000
/** Maximum size of an API response. The command's output is limited by the check instead. */
const REPLY_BYTES_MAX = 64 << 10

type DockerProbe = Probe & { kind: 'docker' }

interface Engine extends EngineAddress {
  signal: AbortSignal
}

export async function probeDocker(probe: DockerProbe, cancel: AbortSignal): Promise<ProbeResult> {
  const { container, args: Cmd, outputMax, timeout } = probe
  try {
    const signal = AbortSignal.any([cancel, timeoutSignal(timeout)])
    const engine = { ...engineAt(process.env.DOCKER_HOST || DEFAULT_DOCKER_HOST), signal }
    const execConfig = { AttachStdin: false, AttachStdout: true, AttachStderr: true, Tty: false, Cmd }
    const created = await callEngine(engine, 'POST', `/containers/${encodeURIComponent(container)}/exec`, execConfig)
    const id = responseField(created, 201, `create exec failed for container ${container}`, container, 'Id')
    const started = await callEngine(engine, 'POST', `/exec/${id}/start`, { Detach: false, Tty: true }, outputMax)
    if (started.status !== 200) throw statusError(started, `start exec failed for container ${container}`, container)
    const inspected = await callEngine(engine, 'GET', `/exec/${id}/json`)
    const code = Number(
      responseField(inspected, 200, `inspect exec failed for container ${container}`, container, 'ExitCode'),
    )
    return {
      status: code === 0 ? 'passing' : code === 1 ? 'warning' : 'critical',
      output: started.body.textWithNote(),
    }
  } catch (error) {
    return { status: 'critical', output: messageOf(error) }
  }
}

interface Reply {
  status: number
  body: Tail
}

async function callEngine(
  { at, base, signal }: Engine,
  method: string,
  path: string,
  body?: unknown,
  bytesMax = REPLY_BYTES_MAX,
): Promise<Reply> {
  try {
    const connection = 'socketPath' in at ? at : { socket: await dialTcp(at, DIAL_MS, signal) }
    const text = body === undefined ? undefined : JSON.stringify(body)
    const headers = { Host: 'docker', ...(text !== undefined && { 'Content-Type': 'application/json' }) }
    const response = await send(openRequest({ ...connection, path: base + path, method, headers, signal }), text)
    const tail = new Tail(bytesMax)
    response.on('data', (chunk: Uint8Array) => tail.add(chunk))
    // A body that is cut off counts: the engine is known to reset the connection when the command exits.
    await new Promise((closed) => response.on('error', () => {}).on('close', closed))
    signal.throwIfAborted()
    return { status: response.statusCode ?? 0, body: tail }
  } catch (error) {
    const [network, where] =
      'socketPath' in at ? (['unix', at.socketPath] as const) : (['tcp', `${at.host}:${at.port}`] as const)
    const reason = signal.aborted ? 'timed out' : dialErrorText(network, where, error)
    throw new Error(`docker engine: ${method} ${path}: ${reason}`)
  }
}

function statusError({ status, body }: Reply, what: string, container: string): Error {
  if (status === 404) return new Error(`${what}: unknown container ${container} or exec`)
  if (status === 409) return new Error(`${what}: container is paused or stopped`)
  return new Error(`${what} with status ${status}: ${body.text()}`)
}

/** Returns one field of the JSON response. @throws on an unexpected status or a malformed body */
function responseField(reply: Reply, expectedStatus: number, what: string, container: string, field: string): string {
  if (reply.status !== expectedStatus) throw statusError(reply, what, container)
  try {
    const value = (JSON.parse(reply.body.text()) as Record<string, unknown>)[field]
    if (typeof value === 'string' || typeof value === 'number') return String(value)
  } catch {
    // Not JSON; reported below.
  }
  throw new Error(`${what}: the response cannot be parsed`)
}
