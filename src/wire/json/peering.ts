/** JSON encoding of peerings, as in Consul's HTTP API (api/peering.go). */
import { PEERING_STATES, type Peering, type ProtoTime, type StreamStatus } from '../../model/peering/peering.ts'
import { timeJson } from './fields.ts'
import { atDepth, type Depth, jsonText, jsonTextMap, jsonTexts } from './json.ts'

export function peeringJson(row: Peering, depth: Depth): string {
  const { PeerCAPems, PeerServerAddresses, Meta, Remote, DeletedAt } = row
  const locality = Remote?.Locality
  return atDepth(
    `{${[
      `"ID":${jsonText(row.ID)},"Name":${jsonText(row.Name)}`,
      ...ifText('Partition', row.Partition),
      ...(DeletedAt === null ? [] : [`"DeletedAt":${protoTimeJson(DeletedAt)}`]),
      ...(Meta === null ? [] : [`"Meta":${jsonTextMap(Meta)}`]),
      `"State":${jsonText(PEERING_STATES[row.State] ?? PEERING_STATES[0])}`,
      ...ifText('PeerID', row.PeerID),
      ...(PeerCAPems === null ? [] : [`"PeerCAPems":${jsonTexts(PeerCAPems)}`]),
      ...ifText('PeerServerName', row.PeerServerName),
      ...(PeerServerAddresses === null ? [] : [`"PeerServerAddresses":${jsonTexts(PeerServerAddresses)}`]),
      `"StreamStatus":${streamJson(row.StreamStatus)}`,
      `"CreateIndex":${row.CreateIndex},"ModifyIndex":${row.ModifyIndex}`,
      `"Remote":{"Partition":${jsonText(Remote?.Partition ?? '')},"Datacenter":${jsonText(Remote?.Datacenter ?? '')}${
        locality ? `,"Locality":{"Region":${jsonText(locality.Region)},"Zone":${jsonText(locality.Zone)}}` : ''
      }}`,
    ].join(',')}}`,
    depth,
  )
}

const ifText = (name: string, text: string): string[] => (text === '' ? [] : [`"${name}":${jsonText(text)}`])

function streamJson(status: StreamStatus | null): string {
  const { ImportedServices = null, ExportedServices = null } = status ?? {}
  const { LastHeartbeat = null, LastReceive = null, LastSend = null } = status ?? {}
  return `{${[
    `"ImportedServices":${jsonTexts(ImportedServices)},"ExportedServices":${jsonTexts(ExportedServices)}`,
    `"LastHeartbeat":${protoTimeJson(LastHeartbeat)},"LastReceive":${protoTimeJson(LastReceive)}`,
    `"LastSend":${protoTimeJson(LastSend)}`,
    ...(status?.FailingSince ? [`"FailingSince":${protoTimeJson(status.FailingSince)}`] : []),
    ...ifText('LastError', status?.LastError ?? ''),
  ].join(',')}}`
}

function protoTimeJson(time: ProtoTime | null): string {
  return time === null ? 'null' : timeJson({ seconds: time.Seconds, nanos: time.Nanos, offsetMin: null, offsetSec: 0 })
}
