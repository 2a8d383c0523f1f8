/** Finds what Consul would lose of the registrations and tokens in an agent's data directory. It runs as that user. */
import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { attempt } from '../../../base/attempt.ts'
import { messageOf } from '../../../base/message-of.ts'
import { readService } from '../../../core/local/persisted.ts'
import { readLayout } from '../../../host/disk/layout.ts'
import type { Version } from '../../../model/fields.ts'
import { type Finding, unseen } from './finding.ts'
import { Uses } from './uses.ts'

export interface DataDirRequest {
  dataDir: string
  consul: Version
  /** A server's named ports are found in the catalog. */
  skipsPorts: boolean
}

export async function checkDataDir({
  dataDir,
  consul,
  skipsPorts,
}: DataDirRequest): Promise<{ findings: Finding[]; hasProxies: boolean }> {
  const uses = new Uses(consul)
  const lose = (subject: string, says: string) => uses.add({ standing: 'lost', subject, says }, '')
  // The agent may remove a file meanwhile, and skips a corrupt one itself.
  const read = (...path: string[]): unknown => attempt(() => JSON.parse(readFileSync(join(dataDir, ...path), 'utf8')))
  let hasProxies = false
  try {
    if (existsSync(dataDir) && (await readLayout(dataDir))?.encryption !== undefined) {
      lose(dataDir, 'it is encrypted, so Consul has the registrations, tokens and gossip keys that it had before')
      return { findings: uses.findings(), hasProxies }
    }
    for (const name of existsSync(join(dataDir, 'services')) ? readdirSync(join(dataDir, 'services')) : []) {
      const stored = readService(read('services', name))
      if (stored === undefined) continue
      const { ID, Kind, Ports } = stored.service
      hasProxies ||= Kind !== ''
      if (Ports?.length && !skipsPorts) uses.addFeature('service-ports', ID)
      for (const { tag } of stored.conditionalTags ?? []) uses.addConditionalTag(ID, tag)
    }
    const tokens = read('acl-tokens.json') as { dns?: string; proconsul_replaces?: object } | undefined
    if (tokens?.dns) uses.addDnsToken()
    if (Object.keys(tokens?.proconsul_replaces ?? {}).some((kind) => kind !== 'dns')) {
      const says = 'Consul reads them only with acl.enable_token_persistence = true, so set that and reload first'
      lose('the tokens from "consul acl set-agent-token"', says)
    }
    return { findings: uses.findings(), hasProxies }
  } catch (error) {
    return { findings: [...uses.findings(), unseen(dataDir, messageOf(error))], hasProxies }
  }
}
