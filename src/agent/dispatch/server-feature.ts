/** The shape in which a feature joins a server. agent/server.ts lists the features. */
import type { Handlers } from './routing.ts'

export interface ServerFeature<Method extends keyof Handlers> {
  /** Runs for as long as this server leads. */
  duty: { start(): void; stop(): void }
  /** The server does not compile while one of its RPC methods lacks a handler. */
  handlers: Pick<Handlers, Method>
}
