/**
 * Configured services and checks in `DebugConfig`, with Consul's field names (agent/structs/service_definition.go,
 * check_type.go) and secrets redacted.
 */

import { formatGoDuration } from '../../../base/go/duration.ts'
import { withoutUrlSecrets } from '../../../base/text/url-secrets.ts'
import { type CheckSettings, checkSettings } from '../../../model/catalog/check-settings.ts'
import { SERVICE_SETTINGS } from '../../../model/catalog/service.ts'
import { omit } from '../../../model/field-tables.ts'
import { type Field, type FieldTable, type Values, zeroOf } from '../../../model/fields.ts'
import type { CheckDefinition, ServiceDefinition } from '../../../serve/http/decode/definitions.ts'
import type { ConfiguredCheck } from '../definitions/definitions.ts'
import { HIDDEN, isSecret, redactAll, redactCommand, redactValue } from '../input/secrets.ts'

type DebugFields = Record<string, unknown>

export function debugCheck(check: ConfiguredCheck): DebugFields {
  const { id, name, notes, status, serviceId, run } = check
  return {
    ...runFields(run),
    EnterpriseMeta: {},
    ID: id,
    Name: name,
    Notes: notes,
    ServiceID: serviceId,
    Status: status,
    Token: HIDDEN,
  }
}

function runFields(run: CheckSettings): DebugFields {
  return {
    ...debugFields(checkSettings.fields, run),
    HTTP: withoutUrlSecrets(run.HTTP),
    Header: redactAll(run.Header ?? {}),
    Body: redactAll(run.Body),
    ScriptArgs: redactCommand(run.ScriptArgs ?? []),
  }
}

/** Every field of a table, including the empty ones. Strings whose name suggests a secret are redacted. */
function debugFields<F extends FieldTable>(fields: F, values: Values<F>): DebugFields {
  const entries = Object.entries(fields).map(([name, field]) => {
    const value = debugValue(field, (values as DebugFields)[name])
    return [name, isSecret(name) ? redactValue(value, name) : value]
  })
  return Object.fromEntries(entries)
}

function debugValue(field: Field, value: unknown): unknown {
  switch (field.kind) {
    case 'nanos':
    case 'duration':
      return formatGoDuration((value ?? 0) as number)
    case 'list':
      return value ?? []
    case 'map':
      return value ?? {}
    case 'struct':
      return value ?? null
    default:
      return value ?? zeroOf(field)
  }
}

function debugServiceCheck({ id, name, notes, status, run }: CheckDefinition): DebugFields {
  return { ...runFields(run), CheckID: id, Name: name, Notes: notes, ProxyGRPC: '', ProxyHTTP: '', Status: status }
}

export function debugService({ service, checks, conditionalTags, sidecar }: ServiceDefinition): DebugFields {
  const { Proxy: proxy, Connect, Kind } = service
  return {
    ...debugFields(omit(SERVICE_SETTINGS, 'Service'), service),
    Checks: checks.map(debugServiceCheck),
    ...(conditionalTags && {
      ConditionalTags: conditionalTags.map(({ tag, run }) => ({ Tag: tag, ...runFields(run) })),
    }),
    Connect:
      Connect.Native || sidecar !== undefined
        ? {
            Native: Connect.Native,
            PeerMeta: null,
            SidecarService: sidecar === undefined ? null : debugService(sidecar),
          }
        : null,
    EnterpriseMeta: {},
    ID: service.ID === service.Service ? '' : service.ID,
    Meta: redactValue(service.Meta ?? {}),
    Name: service.Service,
    Proxy: Kind === '' ? null : redactValue(proxy),
    Token: HIDDEN,
  }
}
