# The simulators and the seeds that each tier runs. Included by tests/CMakeLists.txt.

# sim_test(NAME SIMULATOR ARGUMENT...): "sim" is the product simulator with sanitizers, and exists only in such a build.
function(sim_test name simulator)
    if(QUORATE_SANITIZE OR NOT simulator STREQUAL "sim")
        quorate_test(simulators ${name} BACKGROUND COMMAND ${simulator} ${ARGN})
    endif()
endfunction()

# sim/product: the whole product in one program, on a simulated loop, network and disk. It brings its own
# cluster_loop, raft_transport and join port, and the linker takes those before the library's.
file(GLOB sim_sources CONFIGURE_DEPENDS sim/product/*.c sim/product/promise/*.c sim/product/revocation/*.c
     sim/product/one_cluster/*.c sim/product/outage/*.c sim/product/paths/*.c)
list(FILTER sim_sources EXCLUDE REGEX "_test\\.c$")
set(product_sim sim_fast)
if(QUORATE_SANITIZE)
    set(product_sim sim)
endif()
add_executable(${product_sim} ${sim_sources})
target_link_libraries(${product_sim} PRIVATE quorate_server quorate_gm)
target_compile_options(${product_sim} PRIVATE ${skipped_passes})
target_link_options(${product_sim} PRIVATE -Wl,--wrap=getrandom,--wrap=wal_open)
add_executable(sim_product_linear_test sim/product/linear_test.c sim/product/linear.c)
target_link_libraries(sim_product_linear_test PRIVATE quorate_testlib)
quorate_test(unit sim_product_linear_test LIMIT_S 300 COMMAND sim_product_linear_test)

# The keys of a group under a random operator, without sockets and ciphers.
file(GLOB keys_sources CONFIGURE_DEPENDS sim/keys/*.c)
add_executable(keys_sim ${optimized_only} ${keys_sources})
target_link_libraries(keys_sim PRIVATE quorate_server quorate_gm)
foreach(first 1 201 401)
    math(EXPR last "${first} + 199")
    sim_test(sim_keys_${first} keys_sim --seeds ${first}..${last})
endforeach()
sim_test(sim_keys_reset_before_expiry keys_sim --seed 1914818649)
sim_test(sim_keys_start_during_deletion keys_sim --seed 4159757536)
sim_test(sim_keys_unrecorded_member_waits keys_sim --seed 3675464130)
foreach(plant untold ids gone room unawaited past skip share)
    sim_test(sim_keys_finds_${plant} keys_sim --plant ${plant} --seeds 1..1000)
endforeach()

# A cluster beside another key server, and members of both.
file(GLOB upstream_sources CONFIGURE_DEPENDS sim/upstream/*.c)
add_executable(upstream_sim ${optimized_only} ${upstream_sources})
target_link_libraries(upstream_sim PRIVATE quorate_server quorate_gm)
sim_test(sim_upstream upstream_sim --seeds 1..60)
sim_test(sim_upstream_failover_during_rekey upstream_sim --seed 4223576440)
sim_test(sim_upstream_rekey_during_kek_renewal upstream_sim --seed 637154387)
sim_test(sim_upstream_revived_tek_registration upstream_sim --seed 1237912483)
sim_test(sim_upstream_move_after_lost_rekey upstream_sim --seed 2338696118)
sim_test(sim_upstream_overdue_tek_after_outage upstream_sim --seed 2011960814)
sim_test(sim_upstream_overdue_tek_after_deletion upstream_sim --seed 2617662329)
foreach(plant U1 U2 U3 U4 U5 read)
    sim_test(sim_upstream_finds_${plant} upstream_sim --plant ${plant} --seeds 1..500)
endforeach()

# Disk rollback and clones: Raft's core, and the promises that peers record.
file(GLOB rollback_sources CONFIGURE_DEPENDS sim/rollback/*.c)
add_executable(rollback_sim ${optimized_only} ${rollback_sources})
target_link_libraries(rollback_sim PRIVATE quorate_server quorate_gm)
foreach(first 1 1001)
    math(EXPR last "${first} + 999")
    sim_test(sim_rollback_${first} rollback_sim --seeds ${first}..${last})
endforeach()
sim_test(sim_rollback_isolated_leader rollback_sim --seeds 700673..700673)
foreach(plant entries volatile last answers vote hasty newer tries moved inplace)
    sim_test(sim_rollback_finds_${plant} rollback_sim --plant ${plant} --seeds 1..20000)
endforeach()

# A few seeds of each simulator, for the default tier of tests/run.
sim_test(sample_keys keys_sim --seeds 1..10)
sim_test(sample_upstream upstream_sim --seeds 1..5)
sim_test(sample_rollback rollback_sim --seeds 1..50)
sim_test(sample_product sim_fast --seeds 1..3)
foreach(mode operator wan edits gikev2 revocation one-cluster outage)
    sim_test(sample_product_${mode} sim_fast --${mode} --seeds 1..3)
endforeach()

# 1,000 seeds of chaos and 2,000 of an operator in shards, some more under the sanitizers, and each planted bug must be
# found. All simulators together take about six minutes of two cores.
foreach(first RANGE 1 1000 50)
    math(EXPR last "${first} + 49")
    sim_test(sim_product_${first} sim_fast --seeds ${first}..${last})
endforeach()
foreach(first RANGE 1 2000 50)
    math(EXPR last "${first} + 49")
    sim_test(sim_product_operator_${first} sim_fast --operator --seeds ${first}..${last})
endforeach()
sim_test(sim_product_power_cuts sim_fast --power-cuts --seeds 1..30)
sim_test(sim_product_power_cuts_gikev2 sim_fast --power-cuts --gikev2 --seeds 1..30)
sim_test(sim_product_wan sim_fast --wan --seeds 1..25)
sim_test(sim_product_resumed_leader sim_fast --seed 3420828455)
sim_test(sim_product_edits_1 sim_fast --edits --seeds 1..20)
sim_test(sim_product_edits_21 sim_fast --edits --seeds 21..100)
# Seeds that found something once: 60111, a server that came back trusted the commit index of a leader that did not
# know it yet, and pushed for an epoch that was over; 102125, the simulator told a paused server late of the end of
# a connection that a new one had replaced; 301732, its loop was closed twice when a server whose disk was full lost
# its power on the way out; 5, behind a split a key with a long delay came back after its successor; 131, a log whose
# replaced tail begins in a pruned segment was taken for damaged; 157, a server that came back with a wall clock an hour
# ahead took the cluster with it; 401091, the simulator wanted a key that a rekey had brought ahead of its time untold;
# 400817, and that a leader knew the time of a server whose connection was not back yet; 403389, and that one that has
# just won its majority waits a step before it begins anything; 619371, that a majority which lives for 40 ms only
# elects nobody; 3000957, that a paused server tells others the time; 3014282, that a member that was removed is back before its
# keys end; 3021717, that a server without a quorum knows no commit from after it was ready last.
# Each is of the simulator as it was: what came since changed what the others meet.
foreach(seed 60111 102125 301732 5 131 157 401091 400817 403389 619371 3000957 3014282 3021717)
    sim_test(sim_product_found_${seed} sim_fast --seed ${seed})
endforeach()
# With an operator: 2001182, the simulator wanted a router to know of a deletion from behind what its registration told;
# 2004258, and that the file of a server which had not heard of the latest edit keeps it;
# 2006284, and that no member of a server which was cut off is read by somebody who was put out since; 2005123, such a
# server came back and told keys that were deleted, before it had the log of meanwhile; 3001084, an edit to fewer repeats
# cut short the push under way; 3000686, the simulator took the moment without a leader for one without a new beginning;
# 4000091, a server that was started again passed for the leader that it had been; 4003191, a
# member that was to rest before it registered again went on resting when its rekey key was deleted; 4016286, the simulator gave
# a member no time to hear the call of a new beginning.
foreach(seed 2001182 2004258 2006284 2005123 3001084 3000686 4000091 4003191 4016286)
    sim_test(sim_product_found_operator_${seed} sim_fast --operator --seed ${seed})
endforeach()
foreach(first 3001 3011)
    math(EXPR last "${first} + 9")
    sim_test(sim_product_sanitized_${first} sim --seeds ${first}..${last})
endforeach()
sim_test(sim_product_sanitized_operator sim --operator --seeds 3001..3015)
sim_test(sim_product_sanitized_operator_3016 sim --operator --seeds 3016..3030)
foreach(plant I1 I2 I3 I4 I5 I6 I7 linearizability minority bound schedule primary pseudotime shared-key level
        newest early gone ids returns same-kek once kept restart twice part fixed-timeout resend early-vote same-file)
    sim_test(sim_product_finds_${plant} sim_fast --plant ${plant})
endforeach()

# The promise "Revoked means out". It also fails if a write operation of the REST API is not covered.
sim_test(sim_product_revocation sim_fast --revocation --seeds 1..45)
sim_test(sim_product_revocation_probes sim_fast --revocation --probes --seeds 46..50)
sim_test(sim_product_sanitized_revocation sim --revocation --seeds 151..154)
# Random runs rarely meet the preconditions of these scenarios.
foreach(scenario bring_back offline_member partition renew_keys restore retire_host_key retire_shared_key silent_member)
    sim_test(sim_product_revocation_${scenario} sim_fast --revocation --only ${scenario} --seeds 1..14)
endforeach()
# Routine work. Ten consecutive seeds have every layout of CAs and CRL files.
foreach(scenario crl_routes expired_servers lease_passes renew_ca_key renew_certificate replace_certificate retire_group revoke_issuer)
    sim_test(sim_product_revocation_${scenario} sim_fast --revocation --only ${scenario} --seeds 1..10)
endforeach()
# Earlier versions of ksd.conf and earlier credentials return.
foreach(scenario conf_file move_to_certificate)
    sim_test(sim_product_revocation_${scenario} sim_fast --revocation --only ${scenario} --seeds 1..12)
    foreach(plant hidden-cause false-cause)
        sim_test(sim_product_finds_${plant}_${scenario} sim_fast --revocation --plant ${plant} --only ${scenario})
    endforeach()
endforeach()
# The API gives a group its first member list. A file then removes one entry and restores it.
sim_test(sim_product_revocation_first_member_list sim_fast --revocation --only conf_file --seed 17)
sim_test(sim_product_finds_new-file sim_fast --revocation --plant new-file --only conf_file)
sim_test(sim_product_finds_kept-key sim_fast --revocation --plant kept-key --only move_to_certificate)
# In each of these scenarios one mechanism alone keeps the promise.
foreach(scenario cut_after_deletion cut_after_registration new_cluster outdated_server token_after_removal)
    sim_test(sim_product_revocation_${scenario} sim_fast --revocation --only ${scenario} --seeds 1..6)
endforeach()
sim_test(sim_product_revocation_overlap sim_fast --revocation --only overlap --seeds 1..12)
# Regressions: other key operations delayed the deletion of the old TEKs beyond the deadline.
sim_test(sim_product_revocation_clear_during_rekey sim_fast --revocation --only clear_during_rekey --seeds 137..140)
sim_test(sim_product_revocation_handovers sim_fast --revocation --only handovers --seeds 5..8)
foreach(seed 109 754 797)
    sim_test(sim_product_revocation_overlap_${seed} sim_fast --revocation --only overlap --seed ${seed})
endforeach()
sim_test(sim_product_revocation_lost_registration sim_fast --revocation --only partition --seeds 15..20)
sim_test(sim_product_revocation_recreated_group sim_fast --revocation --only bring_back --seeds 34..40)
sim_test(sim_product_revocation_retire_many sim_fast --revocation --only retire_many --seed 3)
sim_test(sim_product_revocation_deleted_tek sim_fast --revocation --seed 973)
sim_test(sim_product_revocation_deleted_tek_returns sim_fast --revocation --seed 3046544203)
sim_test(sim_product_revocation_resumed_reset sim_fast --revocation --seed 4986)
sim_test(sim_product_revocation_enrolled_elsewhere sim_fast --revocation --seed 432)
sim_test(sim_product_revocation_skipped_import sim_fast --revocation --seed 2891)
sim_test(sim_product_revocation_withdrawn_tek_received sim_fast --revocation --seed 5504)
sim_test(sim_product_revocation_evicted_from_one_group sim_fast --revocation --seed 5556)
sim_test(sim_product_revocation_lease_passes_to_new_router sim_fast --revocation --seed 1143)
sim_test(sim_product_revocation_two_kek_renewals sim_fast --revocation --seed 20983)
sim_test(sim_product_revocation_branch_with_two_names sim_fast --revocation --seed 6372)
# A router's state changes and changes back between two looks of the health oracle.
foreach(seed 5003 5120 5664 5688)
    sim_test(sim_product_revocation_between_looks_${seed} sim_fast --revocation --seed ${seed})
endforeach()

# "One cluster": random combinations, and then each scenario alone. A seed takes about 0.2 s.
sim_test(sim_product_one_cluster sim_fast --one-cluster --seeds 1..20)
sim_test(sim_product_one_cluster_probes sim_fast --one-cluster --probes --seeds 21..30)
sim_test(sim_product_one_cluster_superseded_restore sim_fast --one-cluster --seed 1741)
sim_test(sim_product_one_cluster_long_standby sim_fast --one-cluster --seed 21134)
foreach(scenario membership pause power_cut snapshots)
    sim_test(sim_product_one_cluster_${scenario} sim_fast --one-cluster --only ${scenario} --seeds 1..40)
endforeach()
foreach(scenario removed_server outage restore recover rehearsal clone failing_peer)
    sim_test(sim_product_one_cluster_${scenario} sim_fast --one-cluster --only ${scenario} --seeds 1..14)
endforeach()
foreach(scenario two_restores chain way_back false_successor replace_servers rolling_reboot lost_terms outdated_peer)
    sim_test(sim_product_one_cluster_${scenario} sim_fast --one-cluster --only ${scenario} --seeds 1..8)
endforeach()
# A server that was down during a join, and a rehearsal that is connected during its group reset.
sim_test(sim_product_one_cluster_missed_join sim_fast --one-cluster --only membership --seed 111)
sim_test(sim_product_one_cluster_late_rehearsal sim_fast --one-cluster --only rehearsal --seed 25)
sim_test(sim_product_one_cluster_backup_after_outage sim_fast --one-cluster --seed 4565)
sim_test(sim_product_one_cluster_late_wan sim_fast --one-cluster --only late_wan --seeds 1..60)
sim_test(sim_product_one_cluster_second_hint sim_fast --one-cluster --seed 2386)
# These reach the oracle's allowances: 8-bit sender IDs (two seeds), rebooted voters, stopped clocks, a replaced server list and a pause.
foreach(seed 3634 21944 700253 701340 820414 3360662427)
    sim_test(sim_product_one_cluster_allowance_${seed} sim_fast --one-cluster --seed ${seed})
endforeach()

# "Healthy means protected" is checked in all of the above. These scenarios reach the states that they rarely do.
foreach(scenario blocked_reset dead_router retired_router)
    sim_test(sim_product_revocation_${scenario} sim_fast --revocation --only ${scenario} --seeds 1..12)
endforeach()
sim_test(sim_product_one_cluster_drill sim_fast --one-cluster --only drill --seeds 1..6)
sim_test(sim_product_one_cluster_outdated_offer sim_fast --one-cluster --seed 600)

# "The network outlives its key servers". A seed takes about 0.5 s, or 10 s with the shipped timers.
sim_test(sim_product_outage sim_fast --outage --seeds 4..27)
sim_test(sim_product_outage_probes sim_fast --outage --probes --seeds 28..35)
sim_test(sim_product_outage_shipped sim_fast --outage --only shipped,renewal,servers,restarts,late --seed 1)
sim_test(sim_product_outage_hub sim_fast --outage --only short,renewal,path,late --seeds 1..8)
# A member must fetch the next key from the only surviving server, which is the last in its list.
sim_test(sim_product_outage_last_server sim_fast --outage --seed 10102)
sim_test(sim_product_outage_retired_gcm sim_fast --outage --probes --seed 1371697676)
# The servers fail with a request waiting, a key undelivered, a commit unannounced, and a first report outstanding.
foreach(seed 3391896566 666835701 763790661 2473677776)
    sim_test(sim_product_outage_seed_${seed} sim_fast --outage --probes --seed ${seed})
endforeach()
foreach(plant short-key early-switch no-handover)
    sim_test(sim_product_finds_${plant} sim_fast --outage --plant ${plant} --only short,cbc,renewal,path,restarts,late)
endforeach()
foreach(plant overstated understated false-no-key still-healthy)
    sim_test(sim_product_finds_${plant} sim_fast --outage --plant ${plant} --only short,gcm,idle,quorum,steady,late)
endforeach()
sim_test(sim_product_finds_lossy-return sim_fast --outage --plant lossy-return --only short,cbc,idle,servers,restarts,timely)
foreach(first RANGE 1 300 100)
    math(EXPR last "${first} + 99")
    sim_test(sim_product_outage_long_${first} sim_fast --outage --seeds ${first}..${last})
endforeach()
sim_test(sim_product_outage_long_shipped sim_fast --outage --only shipped --seeds 1..12)
sim_test(sim_product_outage_long_three_days sim_fast --outage --only three_days,servers,idle,restarts,late --seeds 1..2)

# Alarms for the paths between sites. Twenty consecutive seeds have every scenario except lossy_day. A seed takes about 1 s.
sim_test(sim_product_paths sim_fast --paths --seeds 1..20)
sim_test(sim_product_sanitized_paths sim --paths --only one_fault,outbound,join --seed 1)
sim_test(sim_product_paths_two_routers_hour sim_fast --paths --seed 4104303532)
sim_test(sim_product_paths_absorbed_alarm sim_fast --paths --seed 10145)
sim_test(sim_product_paths_before_first_report sim_fast --paths --seed 4215234781)
sim_test(sim_product_paths_changing_witness sim_fast --paths --only liar,false_lan --seed 4)
foreach(choices new_neighbours,two_way,lan_flap backup_router,faulty_backup,inbound backup_router,metered_backup faulty_neighbours,two_way,ipv4)
    string(REPLACE "," "_" name ${choices})
    sim_test(sim_product_paths_${name} sim_fast --paths --only ${choices} --seed 1)
endforeach()
foreach(plant hidden-path flapping-path false-path reversed-path wrong-site)
    sim_test(sim_product_finds_${plant} sim_fast --paths --plant ${plant} --only one_fault,outbound,undisturbed --seeds 1..5)
endforeach()
sim_test(sim_product_finds_wrong-size sim_fast --paths --plant wrong-size --only one_fault,size,undisturbed --seeds 1..5)
sim_test(sim_product_finds_probe-flood sim_fast --paths --plant probe-flood --only lossy_hour --seeds 1..5)
sim_test(sim_product_paths_long_seeds sim_fast --paths --seeds 21..120)
sim_test(sim_product_paths_long_day sim_fast --paths --only lossy_day --seeds 1..2)

# G-IKEv2 members, alone and together with GDOI members.
sim_test(sim_product_gikev2 sim_fast --gikev2 --seeds 1..16)
foreach(first RANGE 1 2000 100)
    math(EXPR last "${first} + 99")
    sim_test(sim_product_gikev2_${first} sim_fast --gikev2 --seeds ${first}..${last})
endforeach()
# Regressions: 32, members took the start of a liveness hint for a non-ESP marker; 107, failover took longer than the
# activation delay; 197, the rekey that ends multicast was never sent to a group without GDOI members; 1767, the
# simulator replaced a server before its removal was answered; 1925, a registration delivered a TEK that the other
# members already rejected; 1135, the oracle counted a retransmission under a closed IKE SA as received.
foreach(seed 32 107 197 1135 1247 1767 1925)
    sim_test(sim_product_found_gikev2_${seed} sim_fast --gikev2 --operator --seed ${seed})
endforeach()
foreach(plant hasty-auth hasty-rekey open-channel no-ppk same-message-id resealed no-liveness)
    sim_test(sim_product_finds_${plant} sim_fast --plant ${plant})
endforeach()

# Most of these seeds give the group a reserve of keys (reserve.h).
sim_test(sim_keys_reserve keys_sim --seeds 10000001..10000060)
sim_test(sim_upstream_reserve upstream_sim --seeds 10000001..10000010)
sim_test(sim_product_reserve sim_fast --seeds 10000001..10000020)
foreach(mode operator gikev2 revocation one-cluster)
    sim_test(sim_product_reserve_${mode} sim_fast --${mode} --seeds 10000001..10000010)
endforeach()
# A follower receives two waiting TEKs during a group reset; the keys expire while a rebooted server has no quorum.
sim_test(sim_upstream_two_waiting_teks upstream_sim --seed 141767002)
sim_test(sim_product_outage_expiry_after_reboot sim_fast --outage --seed 141767045)
# The quorum is lost during a change from AES-GCM to AES-CBC.
sim_test(sim_product_outage_leaving_gcm sim_fast --outage --seed 271828093)
# An upstream rekey coincides with the local deletion of a withdrawn TEK.
sim_test(sim_upstream_revived_tek upstream_sim --seed 141767093)
