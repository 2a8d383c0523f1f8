/** The overview's certificates, peerings and backups. */

import { Archive, FileKey, Handshake } from 'lucide-preact'
import type { CertificateReport, Peering } from '../../../src/api/index.ts'
import { type Certificate, severityOfPeering } from '../../../src/api/overview/assess.ts'
import { Card, Loading, RelativeTime, Status } from '../../components/kit/index.ts'
import { linkTo } from '../../router.ts'
import { CheckOutput } from '../catalog/parts.tsx'
import type { Backups, Certificates, Peerings } from './reads.ts'
import { useTexts } from './texts.ts'
import { ReadFailure, Unchecked } from './unchecked.tsx'

const SEVERITIES = ['critical', 'warning', 'passing']
const PEERINGS_MAX = 8

export function CertificatesCard({ certificates }: { certificates: Certificates }) {
  const { all, roots, report, isLocal, coverage } = certificates
  const texts = useTexts()
  const shown = all.filter(({ subtype, severity }) => subtype !== 'service' || severity !== 'passing')
  return (
    <Card
      title={texts.certificates}
      icon={FileKey}
      description={isLocal ? texts.certificatesHelp : texts.remoteCertificatesHelp}
    >
      {shown.map((certificate) => (
        <CertificateLine
          key={`${certificate.subtype}/${certificate.name}`}
          {...certificate}
          status={report.value?.certificates.find(({ type, name }) => type === 'agent' && name === certificate.name)}
        />
      ))}
      {all.length > shown.length && <p class="quiet small">{texts.leavesFine(all.length - shown.length)}</p>}
      {all.length === 0 && coverage === 'passing' && <p class="quiet">{texts.noCertificates}</p>}
      {all.length === 0 && coverage === 'loading' && <Loading />}
      <ReadFailure live={roots} />
      <ReadFailure live={report} permission="agent:read" />
      {report.missing && <Unchecked>{texts.telemetryOff}</Unchecked>}
    </Card>
  )
}

/** `status` is the report's entry, for one of the agent's own certificates. */
function CertificateLine(props: Certificate & { status: CertificateReport['certificates'][number] | undefined }) {
  const { subtype, name, notAfter, isRenewed, failure, severity, status } = props
  const texts = useTexts()
  return (
    <div class="overview-item">
      <Status health={severity} compact />
      <div>
        <strong>{subtype === 'service' ? name : texts.certificateNames[subtype]}</strong>
        {status?.path && <p class="quiet small mono">{status.path}</p>}
        <p class="quiet small">
          {Date.parse(notAfter) > Date.now() ? texts.expires : texts.expired} <RelativeTime time={notAfter} />
          {isRenewed && failure === undefined && texts.separator + texts.renews}
        </p>
        {status?.limited_by && (
          <p class="small">{texts.limitedBy(status.limited_by.subject, status.limited_by.file)}</p>
        )}
        {failure !== undefined && <p class="small">{texts.renewalFails(failure)}</p>}
      </div>
    </div>
  )
}

export function PeeringsCard({ datacenter, peerings }: { datacenter: string; peerings: Peerings }) {
  const texts = useTexts()
  const { all, live, coverage, isLeaderless, isRemote } = peerings
  const rank = (peering: Peering) => SEVERITIES.indexOf(severityOfPeering(peering))
  return (
    <Card title={texts.peerings} icon={Handshake}>
      {all
        .toSorted((a, b) => rank(a) - rank(b))
        .slice(0, PEERINGS_MAX)
        .map((peering) => (
          <PeeringLine key={peering.ID} datacenter={datacenter} peering={peering} />
        ))}
      {all.length > PEERINGS_MAX && <a href={linkTo(datacenter, ['peers'])}>{texts.showAll(all.length)}</a>}
      {all.length === 0 && coverage === 'passing' && <p class="quiet">{texts.noPeerings}</p>}
      {coverage === 'loading' && <Loading />}
      {(isRemote || isLeaderless) && (
        <Unchecked>{isRemote ? texts.needsOwnAgent(datacenter) : texts.needsLeader}</Unchecked>
      )}
      <ReadFailure live={live} permission="peering:read" />
    </Card>
  )
}

function PeeringLine({ datacenter, peering }: { datacenter: string; peering: Peering }) {
  const texts = useTexts()
  const { Name, State, StreamStatus } = peering
  const { FailingSince, LastError, LastHeartbeat } = StreamStatus ?? {}
  const severity = severityOfPeering(peering)
  const state = (texts.peeringStates as Partial<Record<string, string>>)[State] ?? State
  return (
    <div class="overview-item">
      <Status health={severity === 'passing' && State !== 'ACTIVE' ? 'none' : severity} compact>
        {state}
      </Status>
      <div>
        <a href={linkTo(datacenter, ['peers', Name])}>
          <strong>{Name}</strong>
        </a>
        <p class="quiet small">
          {FailingSince ? (
            <>
              {texts.disconnectedSince} <RelativeTime time={FailingSince} />
            </>
          ) : State === 'FAILING' && LastHeartbeat ? (
            <>
              {texts.lastHeartbeat} <RelativeTime time={LastHeartbeat} />
            </>
          ) : (
            state
          )}
        </p>
        {LastError && <CheckOutput text={LastError} />}
      </div>
    </div>
  )
}

export function BackupsCard({ backups: { all, live, coverage } }: { backups: Backups }) {
  const texts = useTexts()
  return (
    <Card title={texts.backups} icon={Archive}>
      {all.map(({ Source, Status: status, LastSuccess, LastFailure, Failures, NextAttempt }) => (
        <div key={Source} class="overview-item">
          <Status health={status} compact />
          <div>
            <strong>{texts.backupSources[Source]}</strong>
            <p class="quiet small">
              {texts.lastBackup} {LastSuccess ? <RelativeTime time={LastSuccess.Time} /> : `– ${texts.never}`}
              <br />
              {texts.nextAttempt} <RelativeTime time={NextAttempt} />
            </p>
            {LastSuccess?.Locations.map((location) => (
              <p key={location} class="quiet small mono truncate" title={location}>
                {location}
              </p>
            ))}
            {Failures > 0 && LastFailure && (
              <>
                <p class="small">
                  {texts.lastFailure} <RelativeTime time={LastFailure.Time} />
                </p>
                <CheckOutput text={LastFailure.Error} />
              </>
            )}
          </div>
        </div>
      ))}
      {all.length === 0 && coverage === 'passing' && (
        <>
          <p class="quiet">{texts.noBackups}</p>
          <p class="quiet small">
            {texts.scheduleWith} <code>proconsul.snapshot_agent</code> {texts.or} <code>consul snapshot agent</code>
          </p>
        </>
      )}
      {coverage === 'loading' && <Loading />}
      {live.unsupported && <Unchecked>{texts.backupsUnsupported}</Unchecked>}
      <ReadFailure live={live} permission="operator:read" />
    </Card>
  )
}
