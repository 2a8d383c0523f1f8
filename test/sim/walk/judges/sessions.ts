/** A client agent that is neither stopped nor cut off keeps its session, which ends if its node fails for a moment. */
import type { Agent } from '../model.ts'
import { ignoreUnanswered } from '../operator.ts'
import type { Judge, Walk } from '../walk.ts'

export const openSessions: Judge = async (walk) => {
  const { model, deadlines } = walk
  for (const agent of model.reachable('client')) {
    const isSteady = walk.now >= Math.max(agent.readyAt, deadlines.dueAt(`web at ${agent.address}`))
    if (model.sessions.has(agent) || !isSteady) continue
    const { status, body } = await walk.send(agent, 'PUT /v1/session/create')
    if (status !== 200) return `${agent.id} cannot create a session: ${status} ${body}`
    model.sessions.set(agent, { id: JSON.parse(String(body)).ID, createdAt: walk.now })
  }
  return undefined
}

export function monitorSessions(walk: Walk): void {
  const { sessions } = walk.model
  /** Also has the sessions that a step has excused. */
  const latest = new Map<Agent, string>()
  walk.repeat(4000, async () => {
    const askedAt = walk.now
    const before = [...sessions]
    const shown = await walk.list<{ ID: string }>(walk.server, '/v1/session/list?consistent').catch(ignoreUnanswered)
    for (const [agent, { id }] of before) latest.set(agent, id)
    for (const [agent, id] of shown === undefined ? [] : latest) {
      const observation = { isHealthy: agent.process !== undefined, isShown: shown!.some(({ ID }) => ID === id) }
      walk.presence.observe(`the session of ${agent.id}`, 'the leader', observation)
      // Each run opens the next session at its own time, so the loss of this one counts only once.
      if (!observation.isShown) latest.delete(agent)
    }
    if (askedAt < walk.deadlines.restoredAt) return
    for (const [agent, session] of before)
      if (sessions.get(agent) === session && shown?.every(({ ID }) => ID !== session.id))
        walk.fail('session', `${agent.id} has lost its session`)
  })
}
