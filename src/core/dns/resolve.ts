/**
 * Resolves a DNS question as Consul does: names in its domain, reverse names, and SOA and NS records. It is a generator
 * that yields requests (RPCs or recursive lookups), receives their replies and returns the answer, so it does no
 * encoding or I/O. Source: agent/dns.go of Consul.
 */
import { addressRecord } from './answer.ts'
import { apex } from './apex.ts'
import { FLAG, type Message, RCODE, type Resource, rcodeOf, TYPE } from './message.ts'
import { labelsOf, parseForm, scopeOf } from './name.ts'
import { nodeLookup } from './node.ts'
import { isNonTerminal } from './non-terminals.ts'
import { reverse } from './reverse.ts'
import { queryLookup, serviceLookup } from './service.ts'
import {
  type Answer,
  callRpc,
  emptyAnswer,
  nameError,
  type Query,
  type Resolution,
  type ResolverEnv,
  soa,
  type Task,
} from './task.ts'
import { trimTcp, trimUdp, udpAnswersNeeded } from './trim.ts'
import { virtualLookup } from './virtual.ts'
import type { Zone } from './zone.ts'

export type { Answer, DnsReply, DnsRequest, Query } from './task.ts'
export type { Measure } from './trim.ts'
export { DEFAULT_ZONE, makeServiceTtls, type Zone } from './zone.ts'

/** Maximum length of a CNAME chain within the domain. */
const ALIAS_DEPTH_MAX = 3

export function* resolve(query: Query, zone: Zone, env: ResolverEnv): Resolution<Answer> {
  const { question } = query
  const answer = emptyAnswer()
  const name = question.name.toLowerCase()
  const scope = scopeOf(name, zone.domain, zone.altDomain)
  // DS records belong to the parent zone (RFC 4035 section 3.1.4.1).
  if (scope.kind === 'elsewhere' || (question.type === TYPE.DS && zone.hasRecursors)) {
    answer.forward = zone.hasRecursors
    answer.edns = zone.hasRecursors
    answer.flags = zone.hasRecursors ? FLAG.recursionAvailable | RCODE.serverFailure : RCODE.refused
    return answer
  }
  answer.flags = FLAG.authoritative | (zone.hasRecursors ? FLAG.recursionAvailable : 0)
  // The domain as spelled in the question, usually equal to `zone.domain`. If so, that string is reused, so that later
  // steps hit their caches.
  const queriedDomain = scope.kind === 'domain' ? question.name.slice(scope.below.length) : zone.domain
  const domain = queriedDomain === zone.domain ? zone.domain : queriedDomain
  const answersMax =
    query.network === 'udp' ? udpAnswersNeeded(query.udpSize, zone.udpAnswerLimit) : Number.POSITIVE_INFINITY
  const task: Task = { zone, env, query, answer, domain, aliasDepth: ALIAS_DEPTH_MAX, answersMax, lookUpName }
  if (scope.kind === 'reverse') {
    yield* reverse(task, name)
    return answer
  }
  if (question.type === TYPE.SOA || question.type === TYPE.NS) yield* apex(task, scope.below)
  else if (question.type === TYPE.AXFR) answer.flags |= RCODE.notImplemented
  else yield* lookUpName(task, scope.below)
  const isMissing =
    rcodeOf(answer.flags) === RCODE.nameError &&
    answer.answers.length === 0 &&
    answer.error?.code !== 'no-path-to-datacenter'
  if (isMissing && (yield* isNonTerminal(task, scope.below))) answer.flags &= ~RCODE.nameError
  // Negative answers need an SOA record so that resolvers can cache them (RFC 2308).
  const rcode = rcodeOf(answer.flags)
  if (answer.answers.length === 0 && (rcode === RCODE.success || rcode === RCODE.nameError)) {
    answer.authority.push(soa(task))
  }
  trim(task)
  return answer
}

/** @param below the name without the domain, lower case */
function* lookUpName(task: Task, below: string): Resolution<void> {
  const { zone, answer, query, domain } = task
  const form = parseForm(below, query.question.type)
  const datacenter = 'datacenter' in form && form.datacenter !== '' ? form.datacenter : zone.datacenter
  switch (form.kind) {
    case 'service':
      yield* serviceLookup(task, form.service, form, form.datacenter)
      break
    case 'node':
      yield* nodeLookup(task, form.node, datacenter)
      break
    case 'address': {
      if (form.address === undefined) break
      const { address } = form
      const record = addressRecord(TYPE.ANY, below + domain, address, zone.nodeTtlSeconds) as Resource
      const { type } = query.question
      const matchesType = type === TYPE.ANY || type === (typeof address === 'number' ? TYPE.A : TYPE.AAAA)
      if (matchesType) answer.answers.push(record)
      else answer.additional.push(record)
      break
    }
    case 'query':
      yield* queryLookup(task, form.target, datacenter, form.port)
      break
    case 'connect':
      yield* serviceLookup(task, form.target, { connect: true }, datacenter)
      break
    case 'ingress':
      yield* serviceLookup(task, form.target, { ingress: true }, datacenter)
      break
    case 'api-gateway':
      yield* serviceLookup(task, form.target, { ingress: true, apiGateway: true }, datacenter)
      break
    case 'virtual':
      yield* virtualLookup(task, form)
      break
    case 'branch':
      // The name has no records but has names below it. Respond with NOERROR, since NXDOMAIN would deny those names too
      // (RFC 8020).
      break
    case 'invalid':
      if (!(yield* isDatacenter(zone, labelsOf(below)))) nameError(task)
      break
  }
}

/**
 * A datacenter's name is an empty non-terminal too. Any other single label must stay NXDOMAIN,
 * since musl's resolver ends its search list at NOERROR.
 */
function* isDatacenter(zone: Zone, labels: string[]): Resolution<boolean> {
  if (labels.length !== 1) return false
  if (labels[0] === zone.datacenter) return true
  return (yield* callRpc('Catalog.ListDatacenters', {})).includes(labels[0]!)
}

function trim({ zone, query, answer, env }: Task): void {
  const { answers, authority, additional } = answer
  const message: Message = { id: 0, flags: 0, questions: [query.question], answers, authority, additional }
  const { compress, udpAnswerLimit } = zone
  const trimmed =
    query.network === 'tcp'
      ? trimTcp(message, { ednsBytes: query.ednsBytes, compress }, env.measure)
      : trimUdp(message, { size: query.udpSize, ednsBytes: query.ednsBytes, compress, udpAnswerLimit }, env.measure)
  answer.answers = message.answers
  answer.authority = message.authority
  answer.additional = message.additional
  if (trimmed === 'cut' || (trimmed === 'fewer' && zone.enableTruncate)) answer.flags |= FLAG.truncated
}
