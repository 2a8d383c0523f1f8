# Reads and writes in directories that the agent's user may change, such as /etc/consul.d. That user can put a link in
# place of any name there, at any time. So root never writes through a name, and acts as the user who decides where a
# path leads, unless that is root alone.

nobody=65534

# Prints UID:GID with the rights of the first user who may replace a name on the way to $1, or nothing if only root may.
# $2 counts the links that were followed.
controller_of() (
  [ "$1" != / ] && [ "${#2}" -lt 40 ] || exit 0
  parent=$(dirname -- "$1")
  found=$(controller_of "$parent" "${2-}")
  case $parent in
    # Whoever may write these has root's rights already.
    / | /etc | /usr | /lib | /usr/lib | */systemd | */systemd/system) ;;
    *) [ -n "$found" ] || found=$(writer_of "$parent") ;;
  esac
  if [ -n "$found" ]; then
    echo "$found" | sed "s/^0:/$nobody:/; s/:0\$/:$nobody/"
  elif [ -L "$1" ]; then
    target=$(readlink -- "$1")
    case $target in /*) ;; *) target=$parent/$target ;; esac
    controller_of "$target" "${2-}x"
  fi
)

# Prints UID:GID of the directory $1 if a user other than root may write it.
writer_of() {
  find -L "$1" -maxdepth 0 '(' ! -uid 0 -o -perm /002 -o -perm /020 ! -gid 0 ')' -printf %U:%G 2>/dev/null || true
}

# Whether the way to the directory of $1 is in a user's hands. That user may be unable to read or write the file.
is_users_path() { [ -n "$(controller_of "$(dirname -- "$1")")" ]; }

# Prints a message with a path that a user has chosen.
warn_of() { printf '%s %s\n' "$1" "$(printf %s "$2" | tr -d '[:cntrl:]')" >&2; }

# Runs a command as UID:GID, or as root if $1 is empty. That user can take the descriptors and the environment of the
# process, so the caller must give it no terminal and no file of root's as its input or output.
run_as() (
  user=$1
  shift
  cd /
  [ -n "$user" ] || exec "$@"
  in_new_session=$(command -v setsid >/dev/null && echo setsid --wait) || true
  status=0
  {
    errors=$($in_new_session env -i PATH="$PATH" timeout 60 chroot --userspec="$user" --groups= / "$@" \
      2>&1 >&3 3>&- 4>&-) || status=$?
  } 3>&1
  [ -z "$errors" ] || warn_of "As $user:" "$errors"
  exit $status
)

# Copies a file or a link with its owner, and follows a link at neither end.
copy_entry() { timeout 60 cp --no-dereference --preserve=all --remove-destination --no-target-directory -- "$1" "$2"; }

# Copies the file or link $1 to $2, in a directory of root's.
save_entry() (
  user=$(controller_of "$(dirname -- "$1")")
  [ -n "$user" ] || { copy_entry "$1" "$2"; exit; }
  rm -f -- "$2"
  if [ -L "$1" ]; then
    ln -sT -- "$(run_as "$user" readlink -- "$1" </dev/null)" "$2"
  else
    # The copy is root's, so it gets no set-ID bits, and the user no descriptor of it.
    outcome=$({ { run_as "$user" cat -- "$1" </dev/null && echo read >&4; } | timeout 60 cat >"$2" || echo failed; } 4>&1)
    [ "$outcome" = read ] && chmod "$(printf %o $((0$(stat -c %a -- "$1") & 0777)))" -- "$2" || { rm -f -- "$2"; exit 1; }
  fi
)

# Copies the file or link $1, from a directory of root's, to $2.
place_entry() (
  user=$(controller_of "$(dirname -- "$2")")
  if [ -z "$user" ]; then
    copy_entry "$1" "$2"
  elif [ -L "$1" ]; then
    run_as "$user" ln -sT -- "$(readlink -- "$1")" "$2" </dev/null >/dev/null
  else
    cat -- "$1" | run_as "$user" sh -c 'umask 077 && cat >"$1" && chmod "$2" "$1"' sh "$2" "$(stat -c %a -- "$1")" >/dev/null
  fi
)

# Runs a command that links or renames within the directory of $1, and so follows no link in it.
beside() (
  user=$(controller_of "$(dirname -- "$1")")
  shift
  run_as "$user" "$@" </dev/null >/dev/null
)

# Whether the program $1 contains the text $2. Running it could run an operator's script.
has_mark() { run_as $nobody:$nobody grep -qsF -- "$2" "$1" </dev/null >/dev/null; }
