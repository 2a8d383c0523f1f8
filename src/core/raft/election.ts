/**
 * Leader election: election timeouts, campaigning and voting. leader.ts takes over after a win. See the Raft paper,
 * sections 5.2 and 5.4.1, and the thesis, sections 4.2.3 (disruptive servers) and 9.6 (pre-vote).
 */
import type { ServerId } from '../../base/units.ts'
import { becomeLeader } from './leader.ts'
import { endsBefore } from './log.ts'
import type { PreVoteRequest, VoteRequest } from './messages.ts'
import { majority } from './quorum.ts'
import type { RaftState, Standing } from './state.ts'
import { RETRY_MS } from './writes.ts'

export function tickWithoutLeading(raft: RaftState): void {
  if (raft.role === 'shutdown' || raft.unsettled || raft.now < raft.electionDeadline) return
  if (raft.role === 'follower') {
    heartbeatTimedOut(raft)
    return
  }
  if (!mayStand(raft)) {
    raft.becomeFollower(raft.term)
    return
  }
  if (raft.writes.failing) {
    postponeElection(raft)
    return
  }
  raft.say('warn', 'Election timeout reached, restarting election', {})
  startCampaign(raft)
}

function heartbeatTimedOut(raft: RaftState): void {
  const lastLeader = raft.leader
  raft.awaitLeader()
  raft.follow('')
  raft.standing = null
  if (raft.configurations.latest.servers.length === 0) {
    warnOnce(raft, 'no known peers, aborting election')
    return
  }
  if (!mayStand(raft)) {
    warnOnce(raft, 'not part of stable configuration, aborting election')
    return
  }
  if (raft.writes.failing) {
    postponeElection(raft)
    return
  }
  raft.say('warn', 'heartbeat timeout reached, starting election', { 'last-leader': lastLeader })
  startCampaign(raft)
}

function postponeElection(raft: RaftState): void {
  raft.electionDeadline = raft.now + RETRY_MS
}

function warnOnce(raft: RaftState, message: string): void {
  if (raft.warned) return
  raft.warned = true
  raft.say('warn', message, {})
}

function startCampaign(raft: RaftState): void {
  if (raft.preVote && !raft.isSoleVoter()) requestPreVotes(raft)
  else elect(raft, false)
}

/** Checks whether we could win before disrupting the cluster with a new term (thesis, section 9.6). */
function requestPreVotes(raft: RaftState): void {
  const campaign = newCampaign(raft, true, false)
  sendToVoters(raft, {
    type: 'pre-vote',
    term: raft.term + 1,
    candidate: raft.address,
    lastIndex: raft.log.lastIndex,
    lastTerm: raft.log.lastTerm,
  })
  if (raft.configurations.isVoter(raft.id)) countVote(raft, campaign, raft.id)
}

export function elect(raft: RaftState, transfer: boolean): void {
  newCampaign(raft, false, transfer)
  raft.role = 'candidate'
  raft.leader = ''
  raft.term++
  raft.votedTerm = raft.term
  raft.votedFor = raft.address
  raft.saveHardState()
  raft.say('info', 'entering candidate state', { node: raft.describe(), term: raft.term })
  raft.say('debug', 'votes', { needed: majority(raft.configurations.voters.length) })
  raft.announce()
}

function newCampaign(raft: RaftState, pre: boolean, transfer: boolean): Standing {
  raft.ballot++
  raft.sent.clear()
  raft.electionDeadline = raft.now + raft.timing.electionTimeoutMs * (1 + raft.random.float())
  raft.standing = { pre, transfer, asked: pre, votes: new Set() }
  return raft.standing
}

/** Once our own vote is durable, counts it and requests the others. */
export function askForVotes(raft: RaftState): void {
  const { standing: campaign } = raft
  if (campaign === null || campaign.asked || !raft.writes.hardStateDurable) return
  campaign.asked = true
  sendToVoters(raft, {
    type: 'vote',
    term: raft.term,
    candidate: raft.address,
    lastIndex: raft.log.lastIndex,
    lastTerm: raft.log.lastTerm,
    leadershipTransfer: campaign.transfer,
  })
  if (raft.configurations.isVoter(raft.id)) countVote(raft, campaign, raft.id)
}

function sendToVoters(raft: RaftState, body: VoteRequest | PreVoteRequest): void {
  for (const voter of raft.configurations.voters) {
    if (voter.id !== raft.id) raft.send(voter, body, { kind: body.type, peer: voter.id, ballot: raft.ballot })
  }
}

/** Counts a peer's vote or pre-vote. */
export function granted(raft: RaftState, peer: ServerId, ballot: number): void {
  if (raft.standing !== null && ballot === raft.ballot) countVote(raft, raft.standing, peer)
}

function countVote(raft: RaftState, campaign: Standing, from: ServerId): void {
  campaign.votes.add(from)
  const tally = campaign.votes.size
  if (!campaign.pre) raft.say('debug', 'vote granted', { from, term: raft.term, tally })
  if (tally < majority(raft.configurations.voters.length)) return
  if (campaign.pre) {
    elect(raft, false)
    return
  }
  raft.say('info', 'election won', { tally })
  becomeLeader(raft)
}

export function onVote(raft: RaftState, id: number, request: VoteRequest): void {
  // Decide first: that may advance our term, and the response must carry the new one.
  const granted = decideVote(raft, request)
  raft.answer(id, { type: 'vote', term: raft.term, granted }, 0)
}

function decideVote(raft: RaftState, request: VoteRequest): boolean {
  const { candidate, term } = request
  if (raft.leader !== '' && raft.leader !== candidate && !request.leadershipTransfer) {
    // Leader stickiness: while we have a leader, neither vote nor adopt the candidate's term (thesis, section 4.2.3).
    raft.say('warn', 'rejecting vote request since we have a leader', { from: candidate, leader: raft.leader })
    return false
  }
  if (isLeaseProtected(raft, candidate) && !request.leadershipTransfer) return false
  if (term < raft.term) return false
  if (term > raft.term) {
    raft.say('debug', 'lost leadership because received a requestVote with a newer term', {})
    raft.becomeFollower(term)
  }
  if (raft.votedTerm === term) {
    raft.say('info', 'duplicate requestVote for same term', { term })
    if (raft.votedFor !== candidate) return false
    raft.say('warn', 'duplicate requestVote from', { candidate })
    return true
  }
  if (!isUpToDate(raft, request) || raft.writes.failing) return false
  raft.votedTerm = term
  raft.votedFor = candidate
  raft.saveHardState()
  raft.awaitLeader()
  return true
}

/** A recent leader may still be serving lease reads, even if we no longer know who it is. */
function isLeaseProtected(raft: RaftState, candidate: string): boolean {
  return raft.now < raft.quietUntil && raft.leader !== candidate
}

/** Reports whether we would grant the vote, without changing any state (thesis, section 9.6). */
export function onPreVote(raft: RaftState, id: number, request: PreVoteRequest): void {
  const noOtherLeader =
    raft.leader === '' ? !isLeaseProtected(raft, request.candidate) : raft.leader === request.candidate
  const granted = noOtherLeader && request.term >= raft.term && !raft.writes.failing && isUpToDate(raft, request)
  raft.answer(id, { type: 'pre-vote', term: raft.term, granted }, 0)
}

/** The candidate's log must be at least as up to date as ours (paper, section 5.4.1). */
function isUpToDate(raft: RaftState, { candidate, lastTerm, lastIndex }: VoteRequest | PreVoteRequest): boolean {
  const { owed } = raft
  if (!endsBefore({ index: lastIndex, term: lastTerm }, owed)) return true
  if (owed.term > lastTerm) {
    raft.say('warn', 'rejecting vote request since our last term is greater', {
      candidate,
      'last-term': owed.term,
      'last-candidate-term': lastTerm,
    })
  } else {
    raft.say('warn', 'rejecting vote request since our last index is greater', {
      candidate,
      'last-index': owed.index,
      'last-candidate-index': lastIndex,
    })
  }
  return false
}

/**
 * A server whose log ends before its floor must wait for a leader to catch it up: it could not even vote for itself.
 */
export function mayStand(raft: RaftState): boolean {
  return (
    !raft.abstains && !raft.unsettled && !endsBefore(raft.log.end, raft.owed) && raft.configurations.mayStand(raft.id)
  )
}
