# Installs the man pages and the manual.
install(FILES man/gm-agent.conf.5 DESTINATION ${CMAKE_INSTALL_MANDIR}/man5)
install(FILES man/gm-agent.8 DESTINATION ${CMAKE_INSTALL_MANDIR}/man8)
if(QUORATE_AGENT_ONLY)
    return()
endif()
install(FILES man/ksctl.1 man/coop-learn.1 DESTINATION ${CMAKE_INSTALL_MANDIR}/man1)
install(FILES man/ksd.conf.5 DESTINATION ${CMAKE_INSTALL_MANDIR}/man5)
install(FILES man/ksd.8 man/quorate-hooks.8 man/quorate-timer.8 DESTINATION ${CMAKE_INSTALL_MANDIR}/man8)

# The manual keeps its layout, so that its links and the paths in log messages resolve.
file(GLOB top_pages ${PROJECT_SOURCE_DIR}/*.md)
install(FILES ${top_pages} DESTINATION ${CMAKE_INSTALL_DOCDIR})
install(DIRECTORY ${CMAKE_CURRENT_SOURCE_DIR} DESTINATION ${CMAKE_INSTALL_DOCDIR}
        PATTERN "generate.*" EXCLUDE PATTERN "*.py" EXCLUDE PATTERN __pycache__ EXCLUDE PATTERN CMakeLists.txt EXCLUDE)
