/**
 * The check that the installed program makes before a restart, in a process of its own. It tries whatever could fail at
 * the start, without disturbing the running agent.
 */
import { access, constants, stat } from 'node:fs/promises'
import { dirname } from 'node:path'
import { deserialize } from 'node:v8'
import type { RuntimeConfig } from '../../agent/config/runtime.ts'
import { checkStart } from '../../agent/start-check.ts'
import { systemErrorMessage } from '../../base/errno.ts'
import { makeLog } from '../../base/logging/log.ts'
import { messageOf } from '../../base/message-of.ts'
import { joinHostPort, socketPath } from '../../base/net/host-port.ts'
import { makeFolders } from '../../host/disk/folders.ts'
import type { Address, Host } from '../../host/host.ts'
import { mayBind } from '../../host/net/bind-permission.ts'
import { isListenerFor, type KeptListener } from '../../host/net/kept-sockets.ts'
import { withListenError } from '../../host/net/listen-error.ts'
import { overlap, withoutCovered } from '../../host/net/wildcard.ts'
import { nodeHost } from '../../host/node.ts'
import { checkHandover, HANDOVER_FORMAT } from '../../host/process/handover.ts'
import { fail, type Io } from '../command.ts'
import { logFilePath } from './log-file.ts'
import { makeOutputFolders } from './output-paths.ts'
import { forbiddenPortError } from './privileged-ports.ts'
import { CHECK_PASSED, type CheckRequest, identityOf } from './restart-request.ts'
import { facilityNumber } from './syslog.ts'
import { makeWatchManager } from './watch-manager.ts'

const ignore = () => {}

/** @returns the exit code */
export async function runCheck(io: Io, load: (given: CheckRequest['given']) => RuntimeConfig): Promise<number> {
  const host = nodeHost(makeLog('agent', ignore, () => 'error'))
  try {
    const request: CheckRequest = deserialize(io.stdin())
    if (request.format !== HANDOVER_FORMAT) throw new Error('it cannot read the state of the running version')
    checkHandover()
    const config = load(request.given)
    checkIdentity(config, request.identity)
    await checkStart(config, host)
    await makeWatchManager(config, io.env, host.log).compile(config)
    await checkOutputs(config)
    await checkListeners(config, host, request.listeners)
  } catch (error) {
    return fail(io, `the installed version could not take over: ${host.log.secrets.redact(messageOf(error))}`)
  }
  io.out(CHECK_PASSED)
  return 0
}

function checkIdentity(config: RuntimeConfig, running: CheckRequest['identity']): void {
  for (const [key, value] of Object.entries(identityOf(config, running.node_id))) {
    if (key in running && value !== running[key])
      throw new Error(`${key} would change from ${running[key]} to ${value}, which takes a stop and a start`)
  }
}

async function checkOutputs(config: RuntimeConfig): Promise<void> {
  await makeOutputFolders(config)
  for (const path of [config.pidFile, logFilePath(config.logFile.path)]) if (path !== '') await checkFile(path)
  for (const { path } of config.audit) {
    await makeFolders(dirname(path), 0o700)
    await checkFile(path)
  }
  const { syslogFacility: facility } = config
  if (facility !== undefined) facilityNumber(facility)
}

async function checkFile(path: string): Promise<void> {
  const found = await stat(path).catch(ignore)
  if (found?.isDirectory()) throw new Error(`cannot write to ${path}: is a directory`)
  await checkWritable(found === undefined ? `${dirname(path)}/` : path)
}

async function checkWritable(path: string): Promise<void> {
  await access(path, constants.W_OK).catch((error: unknown) => {
    throw new Error(`cannot write to ${path}: ${systemErrorMessage(error)}`)
  })
}

/** Tries the folder, the owner and the mode with a socket beside the real one. */
async function checkUnixSocket({ http }: RuntimeConfig, host: Host, path: string): Promise<void> {
  const at = { host: `unix://${dirname(path)}/.${process.pid}`, port: 0 }
  const listening = host.listen(at, (conn) => conn.destroy(), { socket: http.socket })
  await (await withListenError('unix', { ...at, host: `unix://${path}` }, listening)).close()
}

async function checkListeners(config: RuntimeConfig, host: Host, held: readonly KeptListener[]): Promise<void> {
  const { addresses, ports, gossip, server } = config
  const wanted: [hosts: readonly string[], port: number, hasUdp?: boolean][] = [
    [addresses.http, ports.http],
    [addresses.https, ports.https],
    [addresses.dns, ports.dns, true],
    [[gossip.lan.bindAddr], ports.serfLan, true],
    [[gossip.wan.bindAddr], server ? ports.serfWan : -1, true],
    [[config.bindAddr], server ? ports.server : -1],
  ]
  for (const key of ['grpc', 'grpcTls'] as const)
    if (!config.optionalGrpcPorts.includes(key)) wanted.push([addresses[key], ports[key]])
  for (const [hosts, port, hasUdp] of wanted) {
    for (const address of port < 0 ? [] : withoutCovered(hosts)) {
      const path = socketPath(address)
      if (path !== undefined) {
        await checkUnixSocket(config, host, path)
        continue
      }
      await checkPermission({ host: address, port }, hasUdp ? ['stream', 'udp'] : ['stream'], held)
      // Where the running agent is in the way, only the address can be tried.
      const isHeld = held.some(({ bound }) => bound.port === port && overlap(bound.host, address))
      const at = { host: address, port: isHeld ? 0 : port }
      // They stay open until the exit, so that two that conflict with each other fail too.
      await withListenError(
        'tcp',
        { ...at, port },
        host.listen(at, (conn) => conn.destroy()),
      )
      if (hasUdp) await withListenError('udp', { ...at, port }, host.udp(at, ignore))
    }
  }
  await checkGrpcListeners(config, held)
}

/** An agent starts without a default gRPC port that it cannot bind, so only the loss of one that it serves fails. */
async function checkGrpcListeners(config: RuntimeConfig, held: readonly KeptListener[]): Promise<void> {
  const { addresses, ports } = config
  for (const key of config.optionalGrpcPorts) {
    const port = ports[key]
    if (!held.some(({ bound }) => bound.port === port)) continue
    const hosts = withoutCovered(addresses[key]).filter((address) => socketPath(address) === undefined)
    for (const host of hosts) await checkPermission({ host, port }, ['stream'], held)
  }
}

/** Like `execve` in the agent, the start of this process has dropped the capabilities of the previous file. */
async function checkPermission(
  at: Address,
  networks: readonly KeptListener['network'][],
  held: readonly KeptListener[],
): Promise<void> {
  const isHandedOver = networks.every((network) => held.some((each) => isListenerFor(each, network, at)))
  if (!isHandedOver && !(await mayBind(at))) throw forbiddenPortError(joinHostPort(at.host, at.port))
}
