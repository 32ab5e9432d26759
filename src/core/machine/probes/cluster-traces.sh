read -r cluster _ 2>/dev/null <@RUN_DIRECTORY@/epoch && echo "obeys $cluster"
for f in @UNIT_DIRECTORY@/*.d/zz-flotilla.conf; do
  [ -e "$f" ] || continue
  f=${f%.d/*} f=${f##*/}
  echo "unit $f $(systemctl is-active -- "$f")"
done
