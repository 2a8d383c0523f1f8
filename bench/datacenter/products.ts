/** The programs under test, each with its best documented settings. */
import { readFileSync, writeFileSync } from 'node:fs'
import { stripTypeScriptTypes } from 'node:module'
import { dirname, join } from 'node:path'
import type { Product } from '../table/agents.ts'
import { withHook } from '../table/profile.ts'
import { stageCheckout } from '../table/stage.ts'

/** Consul's fastest log store. Streaming is on by default. */
const CONSUL_SERVER_CONFIG = ['raft_logstore { backend = "wal" }']

export function consulProduct(command: string): Product {
  return { name: 'Consul', command, config: [], serverConfig: CONSUL_SERVER_CONFIG }
}

/** This checkout as it is published, with the probe of probe-hook.ts. */
export async function checkoutProduct(serverConfig: string[]): Promise<Product> {
  const staged = await stageCheckout()
  // As JavaScript, since Node's TypeScript loader would add to the agents' memory.
  const hook = join(dirname(staged), 'probe-hook.mjs')
  writeFileSync(hook, stripTypeScriptTypes(readFileSync(join(import.meta.dirname, 'probe-hook.ts'), 'utf8')))
  return { name: 'Proconsul', command: withHook(staged, hook, 'probed'), config: [], serverConfig, profiled: true }
}
