/** RPC methods for feature gates (model/cluster/feature-gates.ts). */
import {
  type FeatureGate,
  GATE_NAMES,
  GATES,
  type GateName,
  gateProblem,
} from '../../../model/cluster/feature-gates.ts'
import { gatesCommand, type StoredGates, storedGates } from '../../store/feature-gates.ts'
import { systemMetadataIndex } from '../../store/system-metadata.ts'
import { refused, requirePermission } from '../errors.ts'
import type { MethodTable } from '../table.ts'

export const featureGateMethods = {
  'Operator.FeatureGates': {
    kind: 'read',
    run(txn, _args, authorizer) {
      requirePermission(authorizer, 'operator', 'read', '')
      const stored = storedGates(txn)
      return { Index: systemMetadataIndex(txn), Features: GATE_NAMES.map((name) => gateOf(name, stored)) }
    },
  },

  'Internal.EnabledGates': {
    kind: 'read',
    skipToken: true,
    run(txn) {
      const { settings } = storedGates(txn)
      return { Index: systemMetadataIndex(txn), Enabled: GATE_NAMES.filter((name) => settings[name]?.Enabled) }
    },
  },

  'Operator.SetFeatureGate': {
    kind: 'write',
    serialized: 'featureGates',
    propose(txn, { Name, Enabled, CAS }, authorizer, env) {
      requirePermission(authorizer, 'operator', 'write', '')
      const problem = gateProblem(Name, Enabled)
      if (problem !== undefined) throw refused(problem)
      const name = Name as GateName
      const stored = storedGates(txn)
      const Feature = gateOf(name, stored)
      if (CAS !== 0 && CAS !== stored.index) return { response: { Applied: false, Feature } }
      // Consul 1.8 would crash on the command.
      const needsNoWrite = Feature.Source === 'operator' || env.olderServer?.() !== undefined
      if (Feature.DesiredEnabled === Enabled && needsNoWrite) return { response: { Applied: true, Feature } }
      return { command: gatesCommand({ ...stored.settings, [name]: { Enabled, Source: 'operator' } }) }
    },
    reply: (_result, _command, _index, _authorizer, state, { Name }) => ({
      Applied: true,
      Feature: gateOf(Name as GateName, state.read(storedGates)),
    }),
  },
} satisfies Partial<MethodTable>

function gateOf(Name: GateName, { settings, index }: StoredGates): FeatureGate {
  const { supported, description } = GATES[Name]
  const { Enabled = false, Source = 'default' } = settings[Name] ?? {}
  return {
    Name,
    Stage: 'experimental',
    MinVersion: '2.1.0',
    DefaultEnabled: false,
    BeforeMinimumVersion: 'disabled',
    Description: description,
    Owner: '',
    DesiredEnabled: Enabled,
    EffectiveEnabled: Enabled,
    Eligible: supported,
    Source,
    Reason: supported ? `${Source}-${Enabled ? 'enabled' : 'disabled'}` : 'unsupported',
    PolicyIndex: index,
    StatusIndex: index,
  }
}
