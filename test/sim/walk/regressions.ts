/** Short plans, most of which have once failed, by what each of them proves. */

export const REGRESSIONS = {
  'all agents restart in place at once': 'acl: wait 5; restart s1 s2 s3 c1 c2; put c1 a',
  'a client agent returns long after it has left': 'stop c2; wait 45; start c2',
  'a server returns long after it has left': 'leave s2; wait 45; start s2',
  'services stay in discovery when a partition heals': 'clients=4: cut c1 c2 c3 c4; wait 50; heal',
  'a restore into new servers keeps the live nodes': 'replace-servers 8',
  'no lookup fails and no watch is emptied during a recovery': 'acl: put c1 a; recover-servers 8 last',
  'a crash leaves no service without its check': 'servers=1: crash-register c1 dead 1; start c1',
  'a client agent restarts at once at a new address': 'kill c2; start c2 new-address',
  'a server restarts at once at a new address': 'clients=1: kill s3; start s3 new-address; put s1 a',
  'a renamed agent is back soon after late gossip of its former name':
    'seed=141088 servers=3 clients=3 join=s1 dc2 tokens: wait 5; suspend 0.1; wait 6; wait 21; kill s1; wait 40; start s1 new-address used-address; kill s1; start s1 new-name',
  'a renamed server outlasts the leader': 'clients=1: stop s2; start s2 new-name; wait 60; kill leader',
  'an agent returns after it has left and was pruned': 'servers=1: stop c2; force-leave c2 prune; start c2',
  'an agent returns while it is being pruned': 'servers=1: kill c2; force-leave c2 prune; start c2',
  'old news of a leave does not harm an agent that has returned':
    'seed=21 servers=1 clients=3: wait 33; stop c3; cut c1 c2; wait 57; start c3',
  'a server that autopilot has removed in a partition syncs its services': 'clients=1: cut c1 s3; wait 44; heal',
  'new servers keep their votes at the addresses of the old ones':
    'seed=1305 acl: save; wait 1; replace-servers 1 new-name; wait 31; leave s2; wait 1; save',
  'a moved client agent does not wait for a silent join address': 'clients=1 neighbour: power-off s3; visit c1 kill 1',
  'a client agent that has yet to follow a recovery does not count as failed':
    'seed=5038 dc2 leases: restart-servers power-off 17; wait 1; stop c1; start c1 new-name; wait 3; lease; wait 5; maintenance s2; recover-servers 8 all',
  'a slow read before an outage does not make DNS miss its 2 s':
    'seed=6054 servers=1 leases neighbour: cut c1 c2; wait 4; heal; wait 2; recover-servers 5 last',
  'a new machine does not revive the instances of the failed one whose name it takes':
    'servers=1: register c2 healthy; wait 15; power-off c2; wait 85; start c2 new-address empty',
  'an agent keeps its answers when it regains only a server without a leader':
    'clients=1: wait 5; cut c1; wait 40; heal; cut c1 s3; wait 30',
  'agents keep their answers when the leader is lost at the end of a short partition':
    'seed=112: wait 17; cut c1 c2; wait 12; heal; power-off leader; wait 8',
  'a watch ignores the events that a short partition has delayed':
    'seed=6: wait 15; cut c2; wait 6; heal; power-off leader; wait 8',
  'a drain ends just after its node has failed': 'servers=1 drains: drain c1; wait 30; power-off c1; drain c1',
  'a last known answer keeps the nodes that gossip has yet to hear of':
    'clients=1: replace-servers 3 new-name; start s4 new-address new-name; wait 52',
  'doctor at a client agent ignores the former name of a server on the WAN':
    'servers=1 clients=1 dc2: stop w1; start w1 new-name empty; wait 200',
  'doctor ignores a server on the WAN that has a new name and address':
    'servers=1 clients=1 dc2: kill w1; start w1 new-name new-address',
  'an agent returns that crashed before it could report a failure':
    'servers=1: register c2 healthy; wait 15; register c2 dead; kill c2; wait 30; start c2',
  'a server is replaced at once under its name': 'clients=1: stop leader; start former-leader new-address empty',
  'a restarted client agent stays with its servers when s1 has formed a cluster of its own':
    'clients=1 bootstrap=s1 join=s1: put c1 a; stray-server 35 stop 1',
  'an empty server at the address of the lost leader answers no forwarded read':
    'clients=1 bootstrap=s1 join=s1: stray-server 2 stop 1',
  'a prepared server does not wait for the client agents that it lists':
    'clients=3 bootstrap=expect-s1 join=all: recover-servers 2 last',
  'a client agent waits for its servers when an empty s1 boots first':
    'clients=1 bootstrap=s1 join=s1 by=name: stray-server 35 power-cut 20',
  'a rebuilt server collects its client agents by retry_join':
    'servers=1: rebuild-servers power-off 40 empty retry-join',
  'a rebuilt server collects a client agent with the first consul join':
    'servers=1 clients=1: rebuild-servers power-off 0 empty join',
  'an agent that dies just after it has followed a rebuilt server leaves DNS':
    'servers=1 by=name: rebuild-servers power-off 40 empty retry-join c1',
  'caches follow a server that is wiped and starts at once':
    'seed=2 servers=1 dns-cache: rebuild-servers stop 0 empty in-place',
  "caches follow a rollback of the server's disk": 'seed=5 servers=1: roll-back stop 0',
  'a cached result is current soon after a long outage':
    'servers=1 clients=1: restart-servers kill 80; register s1 healthy; wait 20',
  'a restored server at a new address registers its instances again':
    'servers=1 bootstrap=s1 join=all acl: power-off c1; wait 10; rebuild-servers stop 51 restored retry-join',
  'a stream that opens at the first election after a power cut has the whole state':
    'seed=34281 clients=1 bootstrap=expect-s1 by=name dc2 leases: stray-server 97 power-cut 1',
  'a join by another cluster fails although its server has the name of one that has left':
    'clients=1 neighbour: wait 5; kill s1; start s1; wait 30; leave s1; wait 120; misjoin s3 inbound',
  'client agents follow two recoveries from one backup': 'servers=1 clients=1: recover-servers 3 all twice',
  'an agent that is cut off from five servers stays alive while one other agent reaches it':
    'seed=2 servers=5 clients=2 database: database c1 links fail recover demote promote',
  'a failing node check that no token may register takes no service out':
    'servers=1 tokens database: database c1 none no-check-token node-fails',
  'an agent that cannot sync does not report a node check that the catalog lacks':
    'servers=1 tokens database: database c2 port deleted-check-token node-fails',
  'an agent whose token is too narrow removes its unsynced check under a leader that ignores reports':
    'servers=1 tokens database: database c1 all narrow-agent-token demote consul-leads',
  'the tags that a tool sets through the catalog during a cut stay':
    'servers=1 database: database c1 links txn-tool without-flag demote sync',
  'an agent without a token syncs although it was faster than the leader to learn of its return':
    'seed=4 clients=1 join=s1 tokens database: kill s1; start s1; wait 40; database c1 none no-agent-token',
  'a report reaches a leader that its broadcast misses':
    'seed=70009 servers=3 clients=4 join=all roles database: database c2 links in-file demote',
  "a dead instance stays out when its node's check recovers":
    'servers=1 clients=2 tokens database: database c1 port node-check no-agent-token fail node-fails revoke',
  'a dead instance that no token may withdraw stays out when its maintenance ends':
    'servers=1 tokens database: database c2 all narrow-agent-token fail revoke maintenance',
  "a file's tags yield to the catalog's after a reboot, under enable_tag_override":
    'servers=1 clients=2 database: database c1 port in-file as-replica override promote reboot',
  'a secondary does not ask a stray server that has rejoined the WAN':
    'seed=71256 servers=3 clients=2 acl dc2 notifications: stray-server 48 power-cut 18',
  'an instance recovers after its token was deleted':
    'servers=1 tokens database: database c1 none revoke fail recover reboot fail recover',
  'a changed version tag withdraws nothing': 'servers=1 database: database c1 port upgrade',
  'a name fails over to the first target that it reaches, also through an election':
    'clients=1 dc2 sites dc3: failover dc2,dc3 tagged; wait 6; instances dc1 critical; wait 3; cut-wan hang; wait 8; kill leader; wait 16; instances dc1 passing b; wait 3',
  'the keys that a restore and a promotion replace are set aside':
    'servers=1 clients=1 dc2 sites: write dc2 b; replicate; wait 4; write dc2 -/; wait 8; write dc2 a; save; write primary a b -d/; wait 2; restore; wait 35; cut-wan reject; write primary d/y; promote 3 diverge',
  "a stream's index that a change of permissions has raised outlasts its server's restart":
    'seed=43 servers=1 clients=1 dc2 sites acl: instances dc2 passing; wait 5; rebuild-servers stop 8 empty retry-join; wait 8; failover nearest; wait 16; promote 99',
  'a secondary leaves a stray server when the real ones return':
    'seed=7 clients=1 dc2 sites: replicate; failover dc1; wait 10; stray-server 1 power-cut 25',
}
