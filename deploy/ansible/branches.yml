# Installs the Quorate agent on Debian branches and enrols them. See docs/install/ansible.md for the variables.
- name: Install and enrol Quorate branches
  hosts: quorate_branches
  become: true
  gather_facts: false
  vars:
    ansible_pipelining: true # Otherwise Ansible writes each task's arguments, including the token, to a temporary file.
  tasks:
    - name: Add the repository
      ansible.builtin.copy:
        src: "{{ quorate_sources }}"
        dest: /etc/apt/sources.list.d/quorate.sources
        mode: "0644"
        force: false # The keyring package updates the key in this file.

    - name: Keep the repository's signing keys up to date
      ansible.builtin.apt:
        name: quorate-archive-keyring
        state: latest
        update_cache: true

    - name: Install the agent
      ansible.builtin.apt:
        name: quorate-gm-agent

    - name: Look for a configuration
      ansible.builtin.stat:
        path: /etc/quorate/gm-agent.conf
        get_checksum: false
      register: configuration

    # The tasks that handle the token log nothing, so a separate task reports their errors.
    - name: Enrol a new branch
      when: not configuration.stat.exists and not ansible_check_mode
      block:
        - name: Create a token
          delegate_to: "{{ quorate_key_server }}"
          ansible.builtin.command:
            argv: [ksctl, --json, enrol, command, "{{ quorate_group }}", "{{ quorate_address }}"]
          register: issued
          no_log: true

        - name: Enrol and start the agent
          vars:
            reply: "{{ issued.stdout | from_json }}"
          ansible.builtin.command:
            argv: "{{ (reply.command | replace(reply.token, '-')).split() + quorate_enrol_options | default([]) }}"
            stdin: "{{ reply.token }}"
          register: enrolled
          no_log: true
      rescue:
        - name: Report why the enrolment failed
          vars:
            result: "{{ issued if issued is failed else enrolled }}"
          ansible.builtin.fail:
            msg: "{{ [result.msg | default(''), result.stdout | default(''), result.stderr | default('')]
                     | select | join('\n') | regex_replace('qe1[.][0-9a-f]+', 'TOKEN') }}"

    - name: Keep the service enabled and running
      ansible.builtin.systemd:
        name: gm-agent
        enabled: true
        state: started
      when: configuration.stat.exists

    - name: Wait until the branch works
      ansible.builtin.command: gm-agent status
      register: status
      changed_when: false
      vars:
        # 1 means degraded. 3 with a report means that another site does not reply, which is usual during a rollout.
        works: "{{ status.rc in [0, 1] or (status.rc == 3 and status.stdout != '') }}"
      failed_when: not works
      until: works
      retries: 30
      delay: 2
