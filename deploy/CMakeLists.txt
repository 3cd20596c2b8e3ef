# Installs the example configurations, shell completions and systemd units.
set(QUORATE_UNITDIR "" CACHE PATH "Directory for the systemd units; default: /lib/systemd/system for /usr, otherwise lib/systemd/system under the prefix")

set(examples config/gm-agent.conf)
set(completions completion/gm-agent)
set(services gm-agent gm-agent-closed gm-agent@ gm-agent-closed@)
if(NOT QUORATE_AGENT_ONLY)
    list(APPEND examples config/ksd.conf config/hooks.conf)
    list(APPEND completions completion/ksctl)
    list(APPEND services ksd ksd-node-key quorate-hooks quorate-crl quorate-backup)
    set(timers quorate-crl.timer quorate-backup.timer)
    install(PROGRAMS quorate-timer DESTINATION ${CMAKE_INSTALL_SBINDIR})
    install(DIRECTORY ansible config monitoring DESTINATION ${CMAKE_INSTALL_DOCDIR}/deploy) # The manual links to these.
endif()
list(TRANSFORM services APPEND .service)
list(APPEND services ${timers} nftables.service.d/quorate.conf)
install(FILES ${examples} DESTINATION ${CMAKE_INSTALL_DOCDIR}/examples)
install(FILES ${completions} DESTINATION ${CMAKE_INSTALL_DATADIR}/bash-completion/completions)
install(FILES systemd/quorate.sysusers DESTINATION lib/sysusers.d RENAME quorate.conf)

# The program paths in the units are set during installation, because "cmake --install --prefix" can change them.
install(CODE "
    set(source \"${PROJECT_SOURCE_DIR}/deploy/systemd\")
    set(services \"${services}\")
    set(staging \"${PROJECT_BINARY_DIR}/units\")
    set(units \"${QUORATE_UNITDIR}\")
    set(sbin \"${CMAKE_INSTALL_SBINDIR}\")")
install(CODE [[
    if(units STREQUAL "")
        set(units "${CMAKE_INSTALL_PREFIX}/lib/systemd/system")
        if(CMAKE_INSTALL_PREFIX STREQUAL "/usr")
            set(units "/lib/systemd/system")
        endif()
    endif()
    file(REMOVE_RECURSE "${staging}")
    foreach(name IN LISTS services)
        file(READ "${source}/${name}" text)
        string(REPLACE "/usr/sbin/" "${CMAKE_INSTALL_PREFIX}/${sbin}/" text "${text}")
        file(WRITE "${staging}/${name}" "${text}")
        get_filename_component(directory "${units}/${name}" DIRECTORY)
        file(INSTALL "${staging}/${name}" DESTINATION "${directory}"
             PERMISSIONS OWNER_READ OWNER_WRITE GROUP_READ WORLD_READ)
    endforeach()]])
