# The simulators and the seeds that each tier runs. Included by tests/CMakeLists.txt.
# No seed has a meaning of its own, because any change to the code alters what it does. A fault gets a scenario or a unit test.

# sim_test(NAME SIMULATOR ARGUMENT...): "sim" is the product simulator with sanitizers, and exists only in such a build.
function(sim_test name simulator)
    if(QUORATE_SANITIZE OR NOT simulator STREQUAL "sim")
        quorate_test(simulators ${name} BACKGROUND COMMAND ${simulator} ${ARGN})
    endif()
endfunction()

# Random runs rarely meet the preconditions of a scenario, so each also runs alone, with seeds 1 to COUNT.
function(sim_scenarios mode count)
    string(REPLACE "-" "_" name ${mode})
    foreach(scenario IN LISTS ARGN)
        string(REPLACE "," "_" suffix ${scenario})
        sim_test(sim_product_${name}_${suffix} sim_fast --${mode} --only ${scenario} --seeds 1..${count})
    endforeach()
endfunction()

add_library(sim_settings STATIC sim/settings.c)
target_link_libraries(sim_settings PUBLIC quorate_server quorate_gm)
target_compile_definitions(sim_settings PRIVATE QUORATE_SOURCE_DIR="${PROJECT_SOURCE_DIR}")
target_link_libraries(sim_server_announce_sim_test PRIVATE sim_settings)

# sim/product: the whole product in one program, on a simulated loop, network and disk. It brings its own
# cluster_loop, raft_transport and join port, and the linker takes those before the library's.
file(GLOB sim_sources CONFIGURE_DEPENDS sim/product/*.c sim/product/promise/*.c sim/product/revocation/*.c
     sim/product/one_cluster/*.c sim/product/outage/*.c sim/product/paths/*.c sim/product/conversion/*.c)
list(FILTER sim_sources EXCLUDE REGEX "_test\\.c$")
set(product_sim sim_fast)
if(QUORATE_SANITIZE)
    set(product_sim sim)
endif()
add_executable(${product_sim} ${sim_sources})
target_link_libraries(${product_sim} PRIVATE sim_settings)
target_compile_options(${product_sim} PRIVATE ${skipped_passes})
target_link_options(${product_sim} PRIVATE -Wl,--wrap=getrandom,--wrap=wal_open,--wrap=d2i_X509,--wrap=gate_step)
add_executable(sim_product_linear_test sim/product/linear_test.c sim/product/linear.c)
target_link_libraries(sim_product_linear_test PRIVATE quorate_testlib)
quorate_test(unit sim_product_linear_test LIMIT_S 300 COMMAND sim_product_linear_test)

# The keys of a group under a random operator, without sockets and ciphers.
file(GLOB keys_sources CONFIGURE_DEPENDS sim/keys/*.c)
add_executable(keys_sim ${optimized_only} ${keys_sources})
target_link_libraries(keys_sim PRIVATE sim_settings)
foreach(first 1 201 401)
    math(EXPR last "${first} + 199")
    sim_test(sim_keys_${first} keys_sim --seeds ${first}..${last})
endforeach()
foreach(plant untold ids gone room unawaited past skip share)
    sim_test(sim_keys_finds_${plant} keys_sim --plant ${plant} --settings varied --seeds 1..1000)
endforeach()

# A cluster beside another key server, and members of both.
file(GLOB upstream_sources CONFIGURE_DEPENDS sim/upstream/*.c)
add_executable(upstream_sim ${optimized_only} ${upstream_sources})
target_link_libraries(upstream_sim PRIVATE sim_settings)
sim_test(sim_upstream upstream_sim --seeds 1..60)
foreach(plant U1 U2 U3 U4 U5 read)
    sim_test(sim_upstream_finds_${plant} upstream_sim --plant ${plant} --settings varied --seeds 1..500)
endforeach()

# Disk rollback and clones: Raft's core, and the promises that peers record.
file(GLOB rollback_sources CONFIGURE_DEPENDS sim/rollback/*.c)
add_executable(rollback_sim ${optimized_only} ${rollback_sources})
target_link_libraries(rollback_sim PRIVATE quorate_server quorate_gm)
foreach(first 1 1001)
    math(EXPR last "${first} + 999")
    sim_test(sim_rollback_${first} rollback_sim --seeds ${first}..${last})
endforeach()
foreach(plant entries volatile last answers vote hasty newer tries moved inplace)
    sim_test(sim_rollback_finds_${plant} rollback_sim --plant ${plant} --seeds 1..20000)
endforeach()

# A few seeds of each simulator, for the default tier of tests/run. Seeds 1 to 3 have all three kinds of settings (settings.h).
sim_test(sample_keys keys_sim --seeds 1..10)
sim_test(sample_upstream upstream_sim --seeds 1..5)
sim_test(sample_rollback rollback_sim --seeds 1..50)
sim_test(sample_product sim_fast --seeds 1..3)
foreach(mode operator wan edits gikev2 revocation one-cluster outage)
    sim_test(sample_product_${mode} sim_fast --${mode} --seeds 1..3)
endforeach()
sim_test(sample_product_conversion sim_fast --conversion --seeds 1..20)

# Random faults, without and with an operator. Only the long tier runs the shards after the first, which reach known failures.
set(allow_known RUNNER ${PROJECT_SOURCE_DIR}/tests/sim/known_failures.py)
sim_test(sim_product_1 sim_fast --seeds 1..50)
foreach(first RANGE 51 1000 50)
    math(EXPR last "${first} + 49")
    sim_test(sim_product_${first} sim_fast --seeds ${first}..${last} ${allow_known})
endforeach()
sim_test(sim_product_operator_1 sim_fast --operator --seeds 1..50)
foreach(first RANGE 51 2000 50)
    math(EXPR last "${first} + 49")
    sim_test(sim_product_operator_${first} sim_fast --operator --seeds ${first}..${last} ${allow_known})
endforeach()
sim_test(sim_product_power_cuts sim_fast --power-cuts --seeds 1..30)
sim_test(sim_product_power_cuts_gikev2 sim_fast --power-cuts --gikev2 --seeds 1..30)
sim_test(sim_product_wan sim_fast --wan --seeds 26..50)
sim_test(sim_product_edits_1 sim_fast --edits --seeds 1..20)
sim_test(sim_product_edits_21 sim_fast --edits --seeds 21..100)
foreach(first 3001 3011)
    math(EXPR last "${first} + 9")
    sim_test(sim_product_sanitized_${first} sim --seeds ${first}..${last})
endforeach()
sim_test(sim_product_sanitized_operator sim --operator --seeds 3001..3015)
sim_test(sim_product_sanitized_operator_3016 sim --operator --seeds 3016..3030)
foreach(plant I1 I2 I3 I4 I5 I6 I7 linearizability minority bound schedule primary pseudotime shared-key level
        newest early gone ids returns same-kek once kept restart twice part fixed-timeout resend early-vote same-file)
    sim_test(sim_product_finds_${plant} sim_fast --plant ${plant} --settings varied)
endforeach()

# The promise "Revoked means out". It also fails if a write operation of the REST API is not covered.
sim_test(sim_product_revocation sim_fast --revocation --seeds 1..50)
sim_test(sim_product_sanitized_revocation sim --revocation --seeds 151..154)
sim_scenarios(revocation 14 bring_back offline_member partition renew_keys restore retire_host_key retire_shared_key silent_member overlap
              conf_file move_to_certificate joint_reboot)
# An eviction skips an offline site, but not a branch on a slow link.
sim_scenarios(revocation 14 offline_site slow_link)
sim_test(sim_product_finds_no-skip sim_fast --revocation --plant no-skip --only offline_site)
# Routine work. Ten consecutive seeds have every layout of CAs and CRL files.
sim_scenarios(revocation 10 crl_routes expired_servers lease_passes renew_ca_key renew_certificate replace_certificate retire_group revoke_issuer)
# In each of these scenarios one mechanism alone keeps the promise.
sim_scenarios(revocation 7 cut_after_deletion cut_after_registration new_cluster outdated_server token_after_removal clear_during_rekey handovers)
sim_scenarios(revocation 1 retire_many)
# No operation weakens protection as a side effect.
sim_scenarios(revocation 7 recover reverse_withdrawal replace_key expiry)
sim_scenarios(revocation 3 restore_lost_trust restore_after_many)
foreach(plant no-receipt no-terms)
    sim_test(sim_product_finds_${plant} sim_fast --revocation --plant ${plant} --only restore)
endforeach()
foreach(plant unasked-confirm unasked-readmit)
    sim_test(sim_product_finds_${plant} sim_fast --revocation --plant ${plant} --only reverse_withdrawal)
endforeach()
sim_test(sim_product_finds_unnoticed-expiry sim_fast --revocation --plant unnoticed-expiry --only expiry)
foreach(scenario conf_file move_to_certificate)
    foreach(plant hidden-cause false-cause)
        sim_test(sim_product_finds_${plant}_${scenario} sim_fast --revocation --plant ${plant} --only ${scenario})
    endforeach()
endforeach()
sim_test(sim_product_finds_new-file sim_fast --revocation --plant new-file --only conf_file)
sim_test(sim_product_finds_kept-key sim_fast --revocation --plant kept-key --only move_to_certificate)

# The promise "One cluster".
sim_test(sim_product_one_cluster sim_fast --one-cluster --seeds 1..30)
sim_scenarios(one-cluster 40 membership pause power_cut snapshots late_wan)
sim_scenarios(one-cluster 14 removed_server outage restore recover rehearsal clone failing_peer)
sim_scenarios(one-cluster 8 two_restores chain way_back false_successor replace_servers rolling_reboot lost_terms outdated_peer)

# "Healthy means protected" is checked in all of the above. These scenarios reach the states that they rarely do.
sim_scenarios(revocation 12 blocked_reset dead_router retired_router)
sim_scenarios(one-cluster 7 drill)

# The promise "The network outlives its key servers". A seed with the shipped timers takes twenty times as long as another.
sim_test(sim_product_outage sim_fast --outage --seeds 4..17)
sim_test(sim_product_outage_shortened sim_fast --outage --settings shortened --seeds 1..16)
sim_test(sim_product_outage_varied sim_fast --outage --settings varied --seeds 31..46)
sim_test(sim_product_outage_hub sim_fast --outage --settings shortened --only renewal,path,late --seeds 1..8)
sim_test(sim_product_outage_setback sim_fast --outage --settings shortened --only wrong_clock,path,late --seeds 1..8)
sim_scenarios(outage 1 renewal,servers,restarts,late,drift reboot,kek_renewal,path,late pause,idle,servers,late wrong_clock,idle,servers,late)
foreach(incident reboot pause long_pause branch_pause wrong_clock)
    sim_test(sim_product_outage_${incident} sim_fast --outage --settings shortened --only ${incident} --seeds 1..8)
endforeach()
sim_test(sim_product_finds_unnoticed-pause sim_fast --outage --plant unnoticed-pause --settings shortened --only pause,idle,servers,late)
sim_test(sim_product_finds_ignored-notice sim_fast --outage --plant ignored-notice --settings shortened --only branch_pause,idle,timely)
foreach(plant short-key early-switch no-handover)
    sim_test(sim_product_finds_${plant} sim_fast --outage --plant ${plant} --settings shortened --only renewal,path,restarts,late)
endforeach()
foreach(plant overstated understated false-no-key still-healthy)
    sim_test(sim_product_finds_${plant} sim_fast --outage --plant ${plant} --settings shortened --only gcm,idle,quorum,steady,late)
endforeach()
sim_test(sim_product_finds_lossy-return sim_fast --outage --plant lossy-return --settings shortened --only idle,servers,restarts,timely)
foreach(first RANGE 1 300 100)
    math(EXPR last "${first} + 99")
    sim_test(sim_product_outage_long_${first} sim_fast --outage --seeds ${first}..${last})
endforeach()
sim_test(sim_product_outage_long_three_days sim_fast --outage --only three_days,exact,no_incident,servers,idle,restarts,late --seeds 1..2)

# Alarms for the paths between sites. Twenty consecutive seeds have every scenario that has a share.
sim_test(sim_product_paths sim_fast --paths --seeds 1..20)
sim_test(sim_product_sanitized_paths sim --paths --only one_fault,outbound,join --seed 1)
sim_scenarios(paths 1 new_neighbours,two_way,lan_flap backup_router,faulty_backup,inbound backup_router,metered_backup faulty_neighbours,two_way,ipv4)
sim_scenarios(paths 4 liar,false_lan)
sim_test(sim_product_paths_keys_expire sim_fast --paths --settings shortened --only server_outage,keys_expire --seeds 1..2)
foreach(plant hidden-path flapping-path false-path reversed-path wrong-site)
    sim_test(sim_product_finds_${plant} sim_fast --paths --plant ${plant} --only one_fault,outbound,undisturbed --seeds 1..5)
endforeach()
sim_test(sim_product_finds_wrong-size sim_fast --paths --plant wrong-size --only one_fault,size,undisturbed --seeds 1..5)
sim_test(sim_product_finds_probe-flood sim_fast --paths --plant probe-flood --only lossy_hour --seeds 1..5)
# The log of problems is checked in every run that tests a promise. These scenarios reach the remaining cases.
sim_scenarios(paths 2 isolated_primary,dead isolated_primary,pair,long broken_return)
sim_test(sim_product_paths_flapping_site sim_fast --paths --settings shipped --only flapping_site,dead,ipv4 --seed 1)
sim_test(sim_product_paths_quiet_day sim_fast --paths --settings shipped --only quiet_day,ipv4 --seed 1)
foreach(plant unlogged-clearing false-clearing)
    sim_test(sim_product_finds_${plant} sim_fast --paths --plant ${plant} --only isolated_primary,dead --seeds 1..5)
endforeach()
sim_test(sim_product_finds_undamped-log sim_fast --paths --plant undamped-log --only flapping_site,dead,ipv4 --seeds 1..2)
sim_test(sim_product_paths_long_seeds sim_fast --paths --seeds 21..120)
sim_test(sim_product_paths_long_day sim_fast --paths --only lossy_day --seeds 1..2)

# Crashes during the conversion of an older release's data.
sim_test(sim_product_conversion sim_fast --conversion --seeds 21..120)
sim_test(sim_product_sanitized_conversion sim --conversion --seeds 121..124)
sim_test(sim_product_finds_hidden-gap sim_fast --conversion --plant hidden-gap)

# G-IKEv2 members, alone and together with GDOI members.
sim_test(sim_product_gikev2 sim_fast --gikev2 --seeds 1..16)
foreach(first RANGE 1 2000 100)
    math(EXPR last "${first} + 99")
    sim_test(sim_product_gikev2_${first} sim_fast --gikev2 --seeds ${first}..${last})
endforeach()
foreach(plant hasty-auth hasty-rekey open-channel no-ppk same-message-id resealed no-liveness)
    sim_test(sim_product_finds_${plant} sim_fast --plant ${plant})
endforeach()
