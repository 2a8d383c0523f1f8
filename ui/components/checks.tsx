/** Health checks with their latest output. */
import type { HealthCheck } from '../../src/model/health.ts'
import { useTexts } from '../texts/index.ts'
import { HEALTHS, type Health, type HealthCounts, HealthMark } from './health.tsx'

export function healthOf(check: Pick<HealthCheck, 'Status'>): Health {
  return HEALTHS.find((health) => health === check.Status) ?? 'none'
}

export function countsOf(checks: readonly Pick<HealthCheck, 'Status'>[]): HealthCounts {
  const count = (status: string) => checks.filter((check) => check.Status === status).length
  return { passing: count('passing'), warning: count('warning'), critical: count('critical') }
}

/** Lists checks, worst status first. */
export function Checks({ checks }: { checks: readonly HealthCheck[] }) {
  const texts = useTexts()
  if (checks.length === 0) return <p class="quiet">{texts.health.none}</p>
  const sorted = checks.toSorted((a, b) => HEALTHS.indexOf(healthOf(a)) - HEALTHS.indexOf(healthOf(b)))
  return (
    <ul class="checks">
      {sorted.map((check) => (
        <li key={`${check.Node}/${check.CheckID}`}>
          <HealthMark health={healthOf(check)} />
          <div>
            <strong>{check.Name || check.CheckID}</strong> <span class="quiet">{check.ServiceName || check.Node}</span>
            {check.Notes ? <p>{check.Notes}</p> : null}
            {check.Output ? <pre>{check.Output}</pre> : null}
          </div>
        </li>
      ))}
    </ul>
  )
}
