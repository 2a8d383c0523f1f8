/**
 * Configuration entries, intentions, discovery chains and gateways as JSON: fields in the order in which Consul writes
 * them, with its omissions. Fields that its own encoders shadow (durations) come first, as Go has it.
 */
import {
  CONFIG_KINDS,
  type ConfigEntry,
  ENTRY_FIELDS,
  type UnknownEntry,
} from '../../model/config-entries/config-entry.ts'
import { type CompiledDiscoveryChain, discoveryChain } from '../../model/discovery-chain.ts'
import { type GatewayService, gatewayService } from '../../model/gateway.ts'
import { type Intention, intention } from '../../model/intention.ts'
import { jsonOf } from './fields.ts'
import { atDepth, type Depth, jsonValue } from './json.ts'

const ENTRIES = new Map(
  CONFIG_KINDS.map((kind) => [kind as string, jsonOf(ENTRY_FIELDS[kind]) as (entry: ConfigEntry) => string]),
)

export function configEntryJson(entry: ConfigEntry, depth: Depth): string {
  const known = ENTRIES.get(entry.Kind)
  return atDepth(known === undefined ? unknownJson(entry as UnknownEntry) : known(entry), depth)
}

/** As later versions wrote it; how they order its fields is not known here. */
function unknownJson({ Kind, Name, Meta, others, CreateIndex, ModifyIndex }: UnknownEntry): string {
  return jsonValue({ Kind, Name, ...others, Meta: Meta ?? undefined, CreateIndex, ModifyIndex }, true)
}

const compactIntention = jsonOf(intention)

/** Metadata of which there is none is null: the official Go client shall read back what it wrote. */
export function intentionJson(row: Intention, depth: Depth): string {
  const isBare = Object.keys(row.Meta ?? {}).length === 0
  return atDepth(compactIntention(isBare ? { ...row, Meta: null } : row), depth)
}

const compactGatewayService = jsonOf(gatewayService)

export function gatewayServiceJson(row: GatewayService, depth: Depth): string {
  return atDepth(compactGatewayService(row), depth)
}

const compactChain = jsonOf(discoveryChain)

export function chainJson(chain: CompiledDiscoveryChain, depth: Depth): string {
  return atDepth(compactChain(chain), depth)
}
