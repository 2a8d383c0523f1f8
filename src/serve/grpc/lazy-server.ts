/**
 * The entrance of a gRPC server. It loads the server's code with the first connection, since most agents never get one,
 * and starts and ends connections a few at a time, since hundreds may come or go at once.
 */
import { containment } from '../../base/containment.ts'
import type { Log } from '../../base/logging/log.ts'
import { messageOf } from '../../base/message-of.ts'
import { guardedHandler } from '../../host/guards.ts'
import type { ConnHandler, Host } from '../../host/host.ts'
import { lazyModule } from '../../host/process/descriptors.ts'
import type { GrpcServer, GrpcServerOptions } from './server.ts'

/** The first requests of a connection are handled in the tick that starts it. */
const STARTS_PER_TICK = 2

/** @returns a function that runs tasks in order, a few per event loop tick */
function makePacer(host: Pick<Host, 'soon' | 'scheduler'>, tasksPerTick: number): (task: () => void) => void {
  const waiting: (() => void)[] = []
  function run(): void {
    const due = waiting.splice(0, tasksPerTick)
    if (waiting.length > 0) host.soon(run)
    for (const task of due) task()
  }
  return (task) => {
    if (waiting.push(task) === 1) host.soon(run)
  }
}

/** @param loadOptions called once, with the first connection */
export function lazyGrpcServer(
  host: Pick<Host, 'now' | 'soon' | 'scheduler' | 'metrics'>,
  log: Log,
  loadOptions: () => Promise<Omit<GrpcServerOptions, 'log'>>,
  startsPerTick = STARTS_PER_TICK,
): GrpcServer {
  const pace = makePacer(host, startsPerTick)
  const { scheduler } = host
  let server: GrpcServer | undefined
  const contain = containment(host, log)
  let stopped = false
  const load = lazyModule(async () => {
    const [{ makeGrpcServer }, options] = await Promise.all([import('./server.ts'), loadOptions()])
    server = makeGrpcServer({ ...options, log })
    return server
  })

  return {
    accept(conn, isFromServer) {
      let handler: ConnHandler | undefined
      const buffered: ((to: ConnHandler) => void)[] = []
      const deliver = (event: (to: ConnHandler) => void) => (handler ? event(handler) : void buffered.push(event))
      const deliverInTurn: typeof deliver = (event) =>
        scheduler.hasTime() ? deliver(event) : scheduler.defer('admission', () => deliver(event))
      function start(loaded: GrpcServer): void {
        if (stopped) return conn.destroy()
        conn.resume()
        handler = guardedHandler(loaded.accept(conn, isFromServer), (error) => {
          contain('connection', error, { client: conn.remote.host })
          conn.destroy()
        })
        for (const event of buffered.splice(0)) event(handler)
      }
      conn.pause()
      load().then(
        (loaded) => pace(() => start(loaded)),
        (error: unknown) => {
          log.error('failed to load the gRPC server', { error: messageOf(error) })
          conn.destroy()
        },
      )
      return {
        data: (chunk) => deliver((to) => to.data(chunk)),
        end: () => deliverInTurn((to) => to.end()),
        drain: () => deliver((to) => to.drain?.()),
        close: (error) => deliverInTurn((to) => to.close(error)),
      }
    },
    async stop(reason) {
      stopped = true
      await server?.stop(reason)
    },
  }
}
