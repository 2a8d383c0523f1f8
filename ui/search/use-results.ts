/** The results of a search, in groups. The agent filters every source by the token's ACLs. */
import { ArrowRight, Boxes, File, Folder, ScanSearch, Server } from 'lucide-preact'
import { useMemo } from 'preact/hooks'
import type { UiService } from '../../src/api/index.ts'
import { availabilityOfService, isOutage, WITH_INSTANCE_HEALTH } from '../../src/api/overview/availability.ts'
import type { Health, IconType } from '../components/kit/index.ts'
import { useLive } from '../live.ts'
import { linkToKey } from '../pages/kv-links.ts'
import { linkTo } from '../router.ts'
import { LINKS } from '../shell/links.ts'
import { useTexts as useShellTexts } from '../shell/texts.ts'
import { bestMatches, type Match, wordsOf } from './match.ts'
import { useTexts } from './texts.ts'
import { KEY_RESULTS_MAX, useKeys } from './use-keys.ts'

const GROUP_RESULTS_MAX = 6

export interface Result {
  label: string
  icon: IconType
  detail?: string | undefined
  health?: Health
  /** The page to open, or an action that keeps the search open. */
  target: string | (() => void)
}

export interface Group {
  title: string
  /** Says that there are more matches. */
  note?: string | false
  /** That of its best match. */
  rank: number
  results: Result[]
}

export function useResults(datacenter: string, text: string) {
  const texts = useTexts()
  const { links } = useShellTexts()
  const query = `dc=${encodeURIComponent(datacenter)}`
  const services = useLive<UiService[]>(
    `/v1/internal/ui/services?${query}&${new URLSearchParams(WITH_INSTANCE_HEALTH)}`,
  )
  const nodes = useLive<{ Node: string; Address: string }[]>(`/v1/catalog/nodes?${query}`)
  const keys = useKeys(datacenter, text)

  const groups = useMemo((): Group[] => {
    const words = wordsOf(text)
    const group = <T>(
      title: string,
      best: Match<T>[],
      resultOf: (item: T) => Result,
      last?: Result | false,
    ): Group => ({
      title,
      rank: best[0]?.rank ?? Number.MAX_SAFE_INTEGER,
      results: [...best.map(({ item }) => resultOf(item)), ...(last ? [last] : [])],
    })
    const showAll = (list: string, count: number) =>
      count > GROUP_RESULTS_MAX &&
      words.length === 1 && {
        label: texts.showAll(count),
        icon: ArrowRight,
        target: linkTo(datacenter, [list], { filter: text }),
      }
    const serviceResult = (service: UiService): Result => ({
      label: service.Name,
      icon: Boxes,
      detail: service.PeerName ? texts.peer(service.PeerName) : texts.instances(service.InstanceCount),
      health: healthOf(service),
      target: linkTo(datacenter, ['services', service.Name], { peer: service.PeerName }),
    })
    const pages = group(
      texts.groups.pages,
      bestMatches(
        LINKS,
        words,
        LINKS.length,
        (link) => text && links[link.text],
        (link) => [link.path],
      ).best,
      ({ text, icon, path }) => ({ label: links[text], icon, target: linkTo(datacenter, path.split('/')) }),
    )
    const all = services.value ?? []
    const withoutProxies = all.filter(({ Kind }) => Kind !== 'connect-proxy')
    if (text === '') {
      const failing = ['critical', 'warning'].flatMap((health) =>
        withoutProxies.filter((each) => healthOf(each) === health),
      )
      return [{ title: texts.failing, rank: 0, results: failing.slice(0, GROUP_RESULTS_MAX).map(serviceResult) }, pages]
    }
    const among = (list: UiService[]) =>
      bestMatches(
        list,
        words,
        GROUP_RESULTS_MAX,
        ({ Name }) => Name,
        ({ Tags }) => Tags ?? [],
      )
    // A sidecar's name contains its service's, so it would double every result.
    const plain = among(withoutProxies)
    const ofServices = plain.count > 0 ? plain : among(all)
    const ofNodes = bestMatches(
      nodes.value ?? [],
      words,
      GROUP_RESULTS_MAX,
      ({ Node }) => Node,
      ({ Address }) => [Address],
    )
    const ofKeys = bestMatches(keys.keys, words, KEY_RESULTS_MAX, String)
    const keyCount = keys.count ?? ofKeys.count
    return [
      group(texts.groups.services, ofServices.best, serviceResult, showAll('services', ofServices.count)),
      group(
        texts.groups.nodes,
        ofNodes.best,
        ({ Node, Address }) => ({
          label: Node,
          icon: Server,
          detail: Address,
          target: linkTo(datacenter, ['nodes', Node]),
        }),
        showAll('nodes', ofNodes.count),
      ),
      pages,
      {
        ...group(
          texts.groups.keys,
          ofKeys.best,
          (key) => ({ label: key, icon: key.endsWith('/') ? Folder : File, target: linkToKey(datacenter, key) }),
          keys.scan !== undefined && { label: texts.scan, detail: texts.scanHelp, icon: ScanSearch, target: keys.scan },
        ),
        note: keyCount > KEY_RESULTS_MAX && texts.bestOf(KEY_RESULTS_MAX, keyCount, keys.scan !== undefined),
      },
    ].sort((a, b) => a.rank - b.rank)
  }, [datacenter, text, texts, services.value, nodes.value, keys.keys, keys.count, keys.scan === undefined])

  const lives = [services, nodes]
  return {
    groups: groups.filter(({ results }) => results.length > 0),
    loading: keys.loading || lives.some(({ value, failure }) => value === undefined && failure === undefined),
    failure: keys.failure ?? lives.find(({ failure, forbidden }) => failure !== undefined && !forbidden)?.failure,
    scanned: keys.scanned,
  }
}

/** Maintenance is no failure, and has no mark. */
function healthOf(service: UiService): Health | undefined {
  const availability = availabilityOfService(service)
  if (availability === 'maintenance') return undefined
  return isOutage(availability) ? 'critical' : availability
}
