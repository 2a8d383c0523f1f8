/** A short plan for each excuse that the steps and judges grant, by what it excuses. Consul must do no better in it. */

export const EXCUSES = {
  'an instance that is registered, fails or enters maintenance':
    'servers=1: register c1 healthy; wait 15; register c1 healthy; wait 15; register c1 dead; wait 15; register c1 healthy; maintenance c2; wait 15; maintenance c2',
  'the instances and the session of an agent that is killed and starts at once':
    'servers=1: register c1 healthy; wait 15; kill c1; start c1; wait 35; power-off c1; wait 2; start c1',
  'the same after a leave': 'servers=1: stop c1; start c1; wait 35; kill c2; force-leave c2 prune; start c2',
  'an agent that returns with another address or name':
    'servers=1: kill c1; start c1 new-address; wait 35; kill c2; start c2 new-name',
  'a new machine that takes the name of a failed one': 'servers=1: power-off c1; start c1 new-address empty; wait 60',
  'dead instances until gossip has noticed one failure, or several':
    'servers=1 clients=4: power-off c1; wait 30; power-off c2; power-off c3; wait 40',
  'a registration that a crash interrupts':
    'servers=1: register c1 healthy; wait 15; crash-register c1 healthy 1; start c1; wait 35; register c1 dead; kill c1; wait 20; start c1',
  'the instances and the session of an agent in a short partition':
    'cut c1; wait 3; heal; wait 35; cut c2; wait 5; heal',
  'answers across a long partition, and until the agents have rejoined': 'cut c1 c2; wait 40; heal; wait 20',
  'the answers of an agent that starts in a partition': 'cut c1 s3; wait 5; kill c1; start c1; wait 30; heal',
  'lookups during an election': 'put c1 a; power-off leader; wait 35; start former-leader; wait 40; stop leader',
  'lookups and changes while all servers are down':
    'servers=1: put c1 a; register c1 healthy; restart-servers kill 20; wait 20',
  'what is newer than a restored snapshot':
    'servers=1: put c1 a; save; put c1 b; register c1 healthy; stop c2; start c2; wait 30; restore; wait 60',
  'all answers until new servers have the snapshot': 'servers=1: put c1 a; replace-servers 8; wait 40',
  'all answers, keys and sessions when the servers are wiped':
    'servers=1: put c1 a; rebuild-servers kill 5 empty in-place',
  "all answers after a rollback of the servers' disks": 'servers=1: put c1 a; roll-back kill 5',
  'client agents that boot before their servers, beside a stray one':
    'clients=1 bootstrap=s1 join=s1: put c1 a; stray-server 10 power-cut 10',
  'the answers of an agent that cannot sync, and its instance that fails and recovers':
    'servers=1 database: database c1 port fail recover sync',
  'an instance that loses its role while its agent cannot sync': 'servers=1 database: database c1 port demote promote',
  'an instance whose agent reboots while it cannot sync': 'servers=1 database: database c1 port reboot sync',
  'an instance that recovers after its token was deleted':
    'servers=1 tokens database: database c1 none revoke fail recover sync',
  'an instance that recovers after the token of its agent was deleted':
    'servers=1 tokens database: database c1 none revoke-agent fail recover sync',
}
